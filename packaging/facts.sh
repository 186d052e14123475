# shellcheck shell=bash disable=SC2034
# What the scripts of this folder know about "$program". They source this file.

# 0.8.0+20261225.101500.1a2b3c4, and 0.8.0.
version=$("${program:?}" --version | cut -d ' ' -f 2)
release=${version%%+*}
machine=$(uname -m)
summary="ledgers that several parties share"

# Packages have the time of the commit, so the same program gives the same files.
if [[ $version =~ \+([0-9]{8})\.([0-9]{2})([0-9]{2})([0-9]{2}) ]]; then
    committed="${BASH_REMATCH[1]} ${BASH_REMATCH[2]}:${BASH_REMATCH[3]}:${BASH_REMATCH[4]}"
fi
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(date --utc --date "${committed:-now}" +%s)}
export SOURCE_DATE_EPOCH

# Prints the oldest glibc that has all symbols of the program.
oldest_glibc() {
    objdump -p "$program" | grep -oP 'GLIBC_\K[0-9]+\.[0-9]+' | sort -V | tail -n 1
}

# tar, with nothing of this machine in its output. Later arguments can name another owner.
plain_tar() {
    tar --sort=name --mtime="@$SOURCE_DATE_EPOCH" --numeric-owner --owner=0 --group=0 "$@"
}

umask 022
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
