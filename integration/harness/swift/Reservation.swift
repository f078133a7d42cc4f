import Glibc

/// Reserves a number, such as a port, until this process ends; false when any scenario has reserved it already.
///
/// Seeing that it is unused is not enough: its owner may not have begun to use it, or may be restarting.
func reserve(_ number: Int, among kind: String) -> Bool {
    let file = unsafe open("/tmp/godwit-scenario-\(kind)", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
    var range = flock(l_type: Int16(F_WRLCK), l_whence: Int16(SEEK_SET), l_start: number, l_len: 1, l_pid: 0)
    // fcntl(2): 37 is F_OFD_SETLK, which counts within a process, too.
    if unsafe fcntl(file, 37, &range) == 0 { return true }
    close(file)
    return false
}
