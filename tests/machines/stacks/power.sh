#!/bin/bash
# The hook of fence_hook for the lab's power switch. A fenced machine stays off.
set -eu
exec 3<>/dev/tcp/192.0.2.1/7000
if [ "$1" = status ]; then
    echo "status $2" >&3
    read -r state <&3
    [ "$state" = on ] || exit 2
else
    echo "off $2" >&3
    read -r state <&3
    [ "$state" = off ]
fi
