#!/bin/sh
# Stands in for systemctl on a lab host. It keeps the unit's state as files in $UNIT_STATE, and the
# test starts the daemon when the file "start" appears. It renames "reload" to "reloaded" when done.
set -eu
state() { if [ -e "$UNIT_STATE/$1" ]; then echo "$2"; else echo "$3"; fi; }
case "$1" in
    show)
        printf 'LoadState=loaded\nActiveState=%s\nMainPID=%s\n' "$(state start active inactive)" \
            "$(state reloaded 2 1)"
        ;;
    is-enabled)
        state enable enabled disabled
        test -e "$UNIT_STATE/enable"
        ;;
    enable | start | reload) touch "$UNIT_STATE/$1" ;;
    *) exit 1 ;;
esac
