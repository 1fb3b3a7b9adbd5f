Name: systole
Version: %{systole_version}
Release: 1
Summary: High-availability cluster resource manager
License: %{systole_licence}
Packager: %{systole_packager}
Group: System Environment/Daemons
# The units reload with /bin/kill. Dependencies on libraries and interpreters are detected.
# Red Hat and SUSE name these packages differently.
Requires: util-linux, /usr/bin/pgrep, /usr/sbin/ip
Requires(post): /usr/sbin/useradd, coreutils
%global __requires_exclude_from ^/usr/share/doc/

# The binary is already built and stripped.
%global __os_install_post %{nil}
%global debug_package %{nil}

%description
Systole keeps services and their virtual IP addresses running when a node
fails. It starts, monitors and moves services on two, three or thirty nodes,
fences failed nodes, and uses the configuration syntax of Pacemaker and crmsh.
Nothing starts until you run "systole init" or "systole join".

%package pacemaker-tools
Summary: Pacemaker-compatible command-line tools for Systole
Requires: systole >= %{systole_version}
Provides: pacemaker = 3.0.2, pacemaker-cli = 3.0.2, pacemaker-schemas = 3.0.2, corosync = 3.1.7
# Red Hat's pcs requires this name, and that of RHEL 9 a version below 3.
Provides: pcmk-cluster-manager = 3.0.2, pcmk-cluster-manager = 2.1.10, pacemaker-cli = 2.1.10
Conflicts: pacemaker-cli, pacemaker-schemas, pacemaker-remote, corosync
AutoReqProv: no
BuildArch: noarch

%description pacemaker-tools
Provides crm_mon, cibadmin, crm_resource and other tools as links to systole,
so that scripts, resource agents, crmsh and pcs work with a Systole cluster.

%package keepalived
Summary: keepalived's command and unit name for Systole
Requires: systole >= %{systole_version}
Provides: keepalived = 2.2.7
Conflicts: keepalived
AutoReqProv: no
BuildArch: noarch

%description keepalived
Provides the command keepalived and the unit keepalived.service, so that
scripts, monitoring and configuration management work with a Systole pair.

%install
cp -a %{systole_root}/. %{buildroot}

%files
%defattr(-,root,root)
/usr/sbin/systole
/usr/sbin/fence_hook
/usr/lib/systemd/system/systole*
/usr/lib/systemd/system/libpod*
/usr/lib/ocf/resource.d/systole
/usr/lib/sysusers.d/systole.conf
/usr/lib/tmpfiles.d/systole.conf
/usr/lib/firewalld/services/systole.xml
/usr/share/systole
%config(noreplace) /etc/systole/systole.toml
%config(noreplace) /etc/needrestart/conf.d/systole.conf
/usr/share/man/man5/systole*
/usr/share/man/man8/systole*
/usr/share/man/man8/crm-*
/usr/share/bash-completion/completions/systole
/usr/share/zsh/site-functions/_systole
/usr/share/fish/vendor_completions.d/systole.fish
%doc /usr/share/doc/systole

%files pacemaker-tools
%defattr(-,root,root)
/usr/sbin/attrd_updater
/usr/sbin/c*
/usr/sbin/iso8601
/usr/sbin/pacemaker*
/usr/sbin/stonith_admin
/usr/lib/pacemaker
/usr/libexec/pacemaker
/usr/lib/systemd/system/corosync.service
/usr/lib/systemd/system/pacemaker.service
/usr/share/pacemaker
/usr/share/man/man8/attrd_updater*
/usr/share/man/man8/c*_*
/usr/share/man/man8/cib*
/usr/share/man/man8/corosync*
/usr/share/man/man8/crmadmin*
/usr/share/man/man8/iso8601*
/usr/share/man/man8/pacemaker*
/usr/share/man/man8/stonith_admin*
%doc /usr/share/doc/systole-pacemaker-tools

%files keepalived
%defattr(-,root,root)
%dir /etc/keepalived
/usr/sbin/keepalived
/usr/lib/systemd/system/keepalived.service
/usr/share/man/man8/keepalived*
%doc /usr/share/doc/systole-keepalived

%pre
. steps
refuse_live_upgrade

%post
. steps
installed

%preun
. steps
[ "$1" -gt 0 ] || { leaving && disable_units; }

%postun
. steps
gone

%post pacemaker-tools
. steps
link_corosync
reload_systemd

%preun pacemaker-tools
. steps
[ "$1" -gt 0 ] || unlink_corosync

%post keepalived
. steps
[ "$1" -gt 1 ] || replace_keepalived

%preun keepalived
. steps
[ "$1" -gt 0 ] || stop_keepalived

%changelog
* %{systole_date} %{systole_packager} - %{systole_version}-1
- See CHANGELOG.md in /usr/share/doc/systole.
