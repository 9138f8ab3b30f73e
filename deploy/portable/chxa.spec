# SPDX-License-Identifier: Apache-2.0
# Packs the tree that deploy/release has installed. Its programs are stripped already, and may be for another processor.
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio
%global _buildhost localhost

Name: chxa
Version: %{chxa_version}
Release: 1
Summary: Transactions for ClickHouse
License: Apache-2.0 AND BSD-2-Clause AND BSD-3-Clause AND ISC AND MIT AND Zlib AND blessing AND curl

%description
chxad runs beside an unchanged ClickHouse server and gives it transactions
with two-phase commit. The command chxa loads files in one transaction, and
shows and ends the transactions of chxad.

%install
cp -a "%{tree}/." "%{buildroot}"

%post
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
fi
if [ "$1" = 1 ]; then
    echo "chxad is not started yet. Set it up in /etc/chxa/chxad.conf, then run: systemctl enable --now chxad"
elif [ -d /run/systemd/system ] && systemctl --quiet is-active chxad; then
    if chxad --config /etc/chxa/chxad.conf --check-config > /dev/null; then
        systemctl restart chxad || echo "chxad does not serve yet. See why: journalctl -u chxad"
    else
        echo "The old chxad is still running. Correct /etc/chxa/chxad.conf, then run: systemctl restart chxad"
    fi
fi

%preun
if [ "$1" = 0 ]; then
    /usr/share/chxa/warn-of-staged-rows || true
    if [ -d /run/systemd/system ]; then
        systemctl disable --now chxad
    fi
fi

%postun
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
fi

%files
%dir /etc/chxa
%config(noreplace) /etc/chxa/chxad.conf
/usr/bin/chxa
/usr/sbin/chxad
/usr/lib/systemd/system/chxad.service
/usr/share/bash-completion/completions/chxa
/usr/share/chxa
/usr/share/doc/chxa
/usr/share/man/man*/*
/usr/share/zsh/site-functions/_chxa
