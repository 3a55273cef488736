# shellcheck shell=bash
# Fresh Debian machines for `check`: containers with a real systemd, on a network that only they can reach.
# The caller sets `debian` (the cached system), `work` (an empty directory), `packages` and `host_names` (lines of /etc/hosts).
# shellcheck disable=SC2154

declare -A init_of user_of
launchers=()
cgroups=()

# Creates the system that each machine begins with. It has Debian's packages in apt's cache, but not installed.
prepare_debian() {
  local cached='postgresql litecoind nginx curl softhsm2 python3'
  [ "$(cat "$debian.complete" 2>/dev/null)" != "$cached" ] || return 0
  rm -f "$debian.complete"
  echo "Creating a Debian system in $debian, only this time."
  rm -rf --one-file-system "$debian"
  mkdir -p "$debian"
  debootstrap --variant=minbase --include=systemd-sysv,dbus,apt-utils,iproute2,ca-certificates bookworm "$debian" \
    "${STRONGROOM_DEBIAN_MIRROR:-http://deb.debian.org/debian}" >"$debian.log"
  printf 'APT::Install-Recommends "false";\nAPT::Get::Assume-Yes "true";\nAPT::Cmd::Disable-Script-Warning "true";\n' >"$debian/etc/apt/apt.conf.d/check"
  chroot "$debian" sh -c "apt-get update && apt-get install --download-only $cached" >>"$debian.log"
  echo "$cached" >"$debian.complete"
}

# Without a systemd on the host, the containers' services would share their cgroups, and stop each other.
create_cgroups() {
  local hierarchy type
  own_cgroups=()
  while read -r hierarchy type; do
    [[ $type = cgroup2 || $hierarchy = */systemd ]] || continue
    own_cgroups+=("$hierarchy/strongroom-check-$$-$1")
  done < <(findmnt -rn -t cgroup,cgroup2 -o TARGET,FSTYPE)
  mkdir "${own_cgroups[@]}"
  cgroups+=("${own_cgroups[@]}")
}

# boot NAME ADDRESS
boot() {
  local name=$1 root=$work/$1/root cgroup
  mkdir -p "$root" "$work/clock" "$work/$name"/{upper,scratch}
  mount -t overlay overlay -o "lowerdir=$debian,upperdir=$work/$name/upper,workdir=$work/$name/scratch" "$root"
  echo "$name" >"$root/etc/hostname"
  printf '%s\n' '127.0.0.1 localhost' "127.0.1.1 $name" "${host_names[@]}" >"$root/etc/hosts"
  create_cgroups "$name"
  (
    for cgroup in "${own_cgroups[@]}"; do echo "$BASHPID" >"$cgroup/cgroup.procs"; done
    exec systemd-nspawn --quiet --boot --directory="$root" --machine="$name" --register=no --keep-unit --link-journal=no \
      --network-bridge=machines --bind-ro="$packages:/packages" --bind-ro="$work/clock:/clock" --console=pipe
  ) </dev/null >"$work/$name/console" 2>&1 &
  launchers+=($!)
  wait_until "$name has booted" has_booted "$name" $!
  on "$name" "ip address add $2/24 dev host0 && ip link set host0 up"
}

has_booted() {
  init_of[$1]=$(pgrep -P "$2" -x systemd) && on "$1" 'systemctl is-system-running | grep -qx "running\|degraded"'
}

# on MACHINE COMMAND: runs it in the home directory of the machine's user, who is root unless `user_of` names another.
on() {
  nsenter --target "${init_of[$1]}" --all env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive \
    runuser -u "${user_of[$1]:-root}" -- timeout 900 bash -ec "cd; $2"
}

# wait_until WHAT COMMAND…
wait_until() {
  local deadline=$((SECONDS + 180))
  until "${@:2}" >/dev/null 2>&1; do
    [ $SECONDS -lt $deadline ] || die "waited in vain until $1"
    sleep 0.5
  done
}

destroy_machines() {
  local name
  # Everything in a container ends with its first process.
  for name in "${!init_of[@]}"; do kill -KILL "${init_of[$name]}" 2>/dev/null || true; done
  kill "${launchers[@]}" 2>/dev/null || true
  wait
  umount --lazy "$work"/*/root 2>/dev/null || true
  if [ ${#cgroups[@]} -gt 0 ]; then find "${cgroups[@]}" -depth -type d -delete || true; fi
  rm -rf --one-file-system "${work:?}"/*
  init_of=() launchers=() cgroups=()
}
