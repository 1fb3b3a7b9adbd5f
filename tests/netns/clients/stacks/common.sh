# shellcheck shell=bash
# Functions for all stacks. Each stack's own file defines boot, install_packages and show_logs for the nodes, and
# is_replicating, create_table, write_row and read_rows for the client. LAB is the lab's directory.

# The lab has no systemd. The test itself starts the daemon after a block with `systemctl start systole`.
systemctl() { :; }

# The hosts share the machine's packages, so this only checks that they are installed.
apt-get() {
    shift
    for package in "$@"; do
        # The lab provides the tools.
        [ "$package" = systole-pacemaker-tools ] || dpkg -s "$package" >/dev/null
    done
}

# Mounts a directory from the host's disk. It starts empty, or with `--copy` as a copy of the machine's.
private() { # DIRECTORY [--copy]
    local own="$SYSTOLE_DIR/root$1"
    if [ ! -d "$own" ]; then
        mkdir -p "$own"
        chown --reference="$1" "$own"
        [ "${2:-}" != --copy ] || cp -a "$1/." "$own"
    fi
    mount --bind "$own" "$1"
}

# Whether all nodes are online, no action is pending, and the doctor finds nothing missing.
is_ready() {
    # A negative promotion score marks a replica that the agent would not promote yet.
    crm_resource --wait --timeout=5s && ! crm_mon -1 -A | grep -iE 'offline|master-.*: -' &&
        ! crm doctor --json | grep -- '-missing"'
}

write_forever() {
    for ((row = 1; ; row++)); do
        if write_row $row; then
            echo "$row $(date +%s%3N)" >> "$LAB/acknowledged"
        fi
        sleep 0.05
    done
}
