#!/bin/sh
# The Linux packages run this to create the user of oncelog.service.
set -e

# A service that runs with DynamicUser= has a temporary user of the same name, which must not count.
if command -v systemd-sysusers >/dev/null; then
  SYSTEMD_NSS_DYNAMIC_BYPASS=1 systemd-sysusers oncelog.conf
fi
