//! The form that adds a service, as `crm service add` does.

use axum::http::StatusCode;
use maud::html;

use super::page::FormPage;
use super::review::{Review, submit};
use super::{route::ObjectRoute, staging};
use crate::ui::components::{percent_encode, tile};
use crate::ui::forms::{FormFields, PageResponse};
use crate::ui::snapshot::PageContext;
use systole_admin::change::{ChangeRequest, NewService};

fn requested(form: &FormFields) -> Option<NewService> {
    let text = |name| form.get(name).map(str::to_owned);
    let words = |name| {
        Vec::from_iter(
            form.get(name)
                .unwrap_or_default()
                .split([' ', ','])
                .filter(|it| !it.is_empty())
                .map(str::to_owned),
        )
    };
    let service = NewService {
        name: text("name")?,
        units: words("units"),
        ips: words("ips"),
        bgp: text("bgp"),
        check: text("check"),
        device: text("device"),
        directory: text("directory"),
        fstype: text("fstype"),
    };
    (!service.units.is_empty() || !service.ips.is_empty()).then_some(service)
}

/// Renders the form, or commits it.
pub(super) fn handle_request(context: &PageContext, form: &FormFields) -> PageResponse {
    let locale = context.locale;
    let home = format!(
        "/resources/{}",
        percent_encode(form.get("name").unwrap_or_default())
    );
    let change = requested(form)
        .map(|service| staging::after_staged(context, ChangeRequest::AddService(service)));
    let (mut status, mut rejection) = (StatusCode::OK, None);
    match &change {
        _ if !form.is_submission => {}
        None => status = StatusCode::UNPROCESSABLE_ENTITY,
        Some(change) => match submit(context, form, change, home) {
            Ok(next) => return next,
            Err(why) => (status, rejection) = (why.status, Some(why)),
        },
    }
    let field = |name: &str, label: &str, example: &str| {
        let id = format!("service-{name}");
        html! {
            div.entry.paired {
                label for=(id) { (label) }
                div { input #(id) name=(name) placeholder=(example) value=[form.get(name)] autocomplete="off" spellcheck="false"; }
            }
        }
    };
    let common = html! {
        (field("name", locale.service_name(), "shop"))
        (field("units", locale.service_units(), "shop.service nginx.service"))
        (field("ips", locale.service_addresses(), "192.0.2.100/24"))
        (field("bgp", locale.service_routing_daemon(), "bird, frr"))
        (field("check", locale.service_check(), "http://localhost:8080/health"))
    };
    let storage = html! {
        (field("device", locale.service_device(), "/dev/disk/by-label/shop"))
        (field("directory", locale.service_directory(), "/srv/shop"))
        (field("fstype", locale.service_fstype(), "xfs"))
    };
    let page = FormPage {
        title: locale.add_service().to_owned(),
        introduction: html! { p { (locale.service_help()) } },
        fields: html! {
            input type="hidden" name="filled" value="yes";
            (tile("service", locale.service(), "crm service add", &common))
            (tile("storage", locale.service_storage(), "", &storage))
        },
        review: Review {
            change: change
                .as_ref()
                .ok_or_else(|| html! { p { (locale.service_fill_in()) } }),
            rejection,
            device: None,
            path: &ObjectRoute::NewService.path(),
            back: "/resources",
        },
    };
    PageResponse::Page(status, page.render(context, form))
}
