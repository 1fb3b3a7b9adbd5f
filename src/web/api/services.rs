//! API endpoints for services and their problems.

use super::plans::{CommitParameters, commit_or_plan, parse_change_body};
use super::problem::Problem;
use super::request::{ApiRequest, ApiResponse};
use systole_admin::change::ChangeRequest;
use systole_admin::reports::services::{list_problems, list_services};

pub(super) fn list(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    ApiResponse::json(list_services(&mut request.access)?)
}

pub(super) fn problems(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    ApiResponse::json(list_problems(&mut request.access)?)
}

pub(super) fn add(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let (service, options) = parse_change_body(request)?;
    commit_or_plan(request, &ChangeRequest::AddService(service), options)
}

pub(super) fn remove(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let options: CommitParameters = request.json_body()?;
    let name = request.path_param("name").to_owned();
    commit_or_plan(request, &ChangeRequest::RemoveService { name }, options)
}
