//! The system calls for sockets that the standard library lacks. Each takes descriptors that its caller keeps open.
//!
//! Source: close_range(2), unix(7), cmsg(3), epoll_ctl(2), tcp(7).

use std::io::{Error, Result};
use std::os::fd::{FromRawFd, OwnedFd};
use std::ptr;

fn check<T: Default + PartialOrd>(result: T) -> Result<T> {
    if result < T::default() { Err(Error::last_os_error()) } else { Ok(result) }
}

/// Read from a socket that Python owns, and return the number of bytes.
pub fn read(descriptor: i32, buffer: &mut [u8]) -> Result<usize> {
    // SAFETY: the kernel writes at most `buffer.len()` bytes.
    check(unsafe { libc::read(descriptor, buffer.as_mut_ptr().cast(), buffer.len()) }).map(|size| size as usize)
}

/// Give this new thread a table of descriptors with only the standard streams and `kept`, and block its signals.
///
/// This needs Linux 5.9. Containers forbid `unshare`, but allow this call.
pub fn begin_own_table(mut kept: [i32; 2]) -> Result<()> {
    // SAFETY: zeros are a valid set, and the pointer is valid for both calls.
    unsafe {
        let mut signals = std::mem::zeroed();
        libc::sigfillset(&mut signals);
        libc::pthread_sigmask(libc::SIG_BLOCK, &signals, ptr::null_mut());
    }
    kept.sort_unstable();
    let [low, high] = kept.map(|descriptor| descriptor.max(2) as u32);
    for (first, end) in [(high + 1, u32::MAX), (low + 1, high), (3, low)].into_iter().filter(|(first, end)| first < end)
    {
        // SAFETY: the call copies the table first, and this thread uses no descriptor of the process afterwards.
        check(unsafe { libc::syscall(libc::SYS_close_range, first, end - 1, libc::CLOSE_RANGE_UNSHARE) })?;
    }
    Ok(())
}

/// Return the descriptor that waits in a Unix socket.
pub fn receive_descriptor(link: i32) -> Result<OwnedFd> {
    let (mut byte, mut control) = (0u8, [0usize; 4]);
    let mut data = libc::iovec { iov_base: (&raw mut byte).cast(), iov_len: 1 };
    // SAFETY: zeros are a valid `msghdr`, and its buffers are aligned and live long enough. The kernel has made the
    // descriptor for this call, so nothing else owns it.
    unsafe {
        let mut message: libc::msghdr = std::mem::zeroed();
        (message.msg_iov, message.msg_iovlen) = (&mut data, 1);
        (message.msg_control, message.msg_controllen) = (control.as_mut_ptr().cast(), size_of_val(&control) as _);
        check(libc::recvmsg(link, &mut message, libc::MSG_DONTWAIT))?;
        let header = libc::CMSG_FIRSTHDR(&message);
        if header.is_null() || (*header).cmsg_type != libc::SCM_RIGHTS {
            return Err(Error::from_raw_os_error(libc::EMFILE));
        }
        Ok(OwnedFd::from_raw_fd(libc::CMSG_DATA(header).cast::<i32>().read_unaligned()))
    }
}

/// Let an epoll set report a readable socket as `token`, or remove the socket from the set.
pub fn watch(epoll: i32, descriptor: i32, token: i32, is_on: bool) -> Result<()> {
    // Python reads the first four bytes of the value, whatever the machine's byte order.
    let mut event = libc::epoll_event { events: libc::EPOLLIN as u32, u64: u64::from(token as u32) * 0x1_0000_0001 };
    let operation = if is_on { libc::EPOLL_CTL_ADD } else { libc::EPOLL_CTL_DEL };
    // SAFETY: the pointer is valid for the call.
    check(unsafe { libc::epoll_ctl(epoll, operation, descriptor, &mut event) }).map(drop)
}

/// Limit the data that waits in the kernel to be sent. 0 removes the limit.
pub fn limit_unsent(descriptor: i32, max_bytes: i32) -> Result<()> {
    let (value, size) = ((&raw const max_bytes).cast(), size_of::<i32>() as libc::socklen_t);
    // SAFETY: the kernel reads `size` bytes of `value`.
    check(unsafe { libc::setsockopt(descriptor, libc::IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT, value, size) }).map(drop)
}

/// Return the number of sent bytes that the peer's host has not acknowledged.
pub fn count_unacknowledged(descriptor: i32) -> Result<i32> {
    let mut count = 0i32;
    // SAFETY: this request writes one `int`.
    check(unsafe { libc::ioctl(descriptor, libc::TIOCOUTQ, &mut count) }).map(|_| count)
}
