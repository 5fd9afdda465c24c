# shellcheck shell=sh
# Mounts for a process in a Debian tree. The caller has its own namespaces for mounts and process ids.

# The settings of the kernel are read-only, and /dev has no disks.
mount_kernel_folders() {
    mount -t proc proc "$1/proc"
    mount --bind -o ro "$1/proc/sys" "$1/proc/sys"
    mount -t sysfs sysfs "$1/sys"
    mount -o remount,bind,ro "$1/sys"
    mount -t tmpfs -o mode=755 tmpfs "$1/run"
    mount -t tmpfs -o mode=755 tmpfs "$1/dev"
    cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty "$1/dev"
    mkdir "$1/dev/pts" "$1/dev/shm"
    mount -t devpts -o newinstance,ptmxmode=666,gid=5 devpts "$1/dev/pts"
    mount -t tmpfs tmpfs "$1/dev/shm"
    ln -s pts/ptmx /proc/self/fd "$1/dev"
    ln -s fd/0 "$1/dev/stdin"
    ln -s fd/1 "$1/dev/stdout"
    ln -s fd/2 "$1/dev/stderr"
}

# Unlike chroot, this removes the mounts of the machine from the namespace.
change_root() {
    cd "$1" || exit
    pivot_root . media
    export PATH=/usr/sbin:/usr/bin
    umount --lazy /media
}
