internal import Glibc

/// A container's seccomp filter, in runc's format.
///
/// This is a deny list. An allow list would need an update for every kernel release, and the additional calls that it
/// would block already require capabilities. System calls whose state CRIU cannot dump return ENOSYS, so that programs
/// fall back to other calls, as libuv, Java and tokio do for io_uring.
struct SeccompProfile: Codable, Equatable {
    struct Argument: Codable, Equatable {
        var index: Int
        var value: UInt64
        var valueTwo: UInt64
        var op: String
    }
    struct Rule: Codable, Equatable {
        var names: [String]
        var action = "SCMP_ACT_ERRNO"
        var errnoRet: UInt32
        var args: [Argument]?
    }
    var defaultAction = "SCMP_ACT_ALLOW"
    var architectures: [String]
    var syscalls: [Rule]

    static let standard: SeccompProfile = {
        let notPermitted = UInt32(EPERM)
        let notImplemented = UInt32(ENOSYS)
        let newUserFlag: UInt64 = 0x1000_0000  // CLONE_NEWUSER
        let newUserNamespace = Argument(index: 0, value: newUserFlag, valueTwo: newUserFlag, op: "SCMP_CMP_MASKED_EQ")
        return SeccompProfile(
            architectures: architectures,
            syscalls: [
                Rule(names: notDumpable, errnoRet: notImplemented),
                // A filter cannot read the flags of clone3, which are in memory; the C library falls back to clone.
                Rule(names: ["clone3"], errnoRet: notImplemented),
                Rule(names: dangerousCalls, errnoRet: notPermitted),
                Rule(names: ["clone"], errnoRet: notPermitted, args: [newUserNamespace]),
            ]
        )
    }()

    /// Allows the system calls that the given capabilities are meant for, as Docker does.
    func allowingCalls(for capabilities: [String]) -> SeccompProfile {
        let opened = Set(capabilities.flatMap { Self.callsByCapability[$0] ?? [] })
        var profile = self
        for index in syscalls.indices { profile.syscalls[index].names.removeAll(where: opened.contains) }
        return profile
    }

    private static let callsByCapability = [
        "BPF": ["bpf"], "DAC_READ_SEARCH": ["name_to_handle_at", "open_by_handle_at"], "PERFMON": ["perf_event_open"],
        "SYS_ADMIN": [
            "bpf", "fanotify_init", "fsconfig", "fsmount", "fsopen", "fspick", "mount", "mount_setattr", "move_mount",
            "open_tree", "perf_event_open", "quotactl", "quotactl_fd", "setns", "syslog", "umount", "umount2",
            "unshare",
        ],
        "SYS_BOOT": ["reboot"], "SYS_MODULE": ["delete_module", "finit_module", "init_module"], "SYS_PACCT": ["acct"],
        "SYS_RAWIO": ["ioperm", "iopl"], "SYS_TIME": ["clock_adjtime", "clock_settime", "settimeofday"],
        "SYS_TTY_CONFIG": ["vhangup"], "SYSLOG": ["syslog"],
    ]

    private static var architectures: [String] {
        #if arch(x86_64)
        ["SCMP_ARCH_X86_64", "SCMP_ARCH_X86", "SCMP_ARCH_X32"]
        #elseif arch(arm64)
        ["SCMP_ARCH_AARCH64", "SCMP_ARCH_ARM"]
        #elseif arch(powerpc64le)
        ["SCMP_ARCH_PPC64LE"]
        #elseif arch(s390x)
        ["SCMP_ARCH_S390X"]
        #else
        []
        #endif
    }

    private static let notDumpable = ["io_uring_setup", "io_uring_enter", "io_uring_register", "memfd_secret"]

    /// Calls that change the node, reach beyond the container, or expose kernel code with a history of flaws.
    private static let dangerousCalls = [
        "acct", "add_key", "bpf", "clock_adjtime", "clock_settime", "create_module", "delete_module", "fanotify_init",
        "finit_module", "fsconfig", "fsmount", "fsopen", "fspick", "get_kernel_syms", "init_module", "ioperm", "iopl",
        "kexec_file_load", "kexec_load", "keyctl", "lookup_dcookie", "mount", "mount_setattr", "move_mount",
        "name_to_handle_at", "nfsservctl", "open_by_handle_at", "open_tree", "perf_event_open", "pivot_root",
        "query_module",
        "quotactl", "quotactl_fd", "reboot", "request_key", "setns", "settimeofday", "swapoff", "swapon", "sysfs",
        "syslog",
        "umount", "umount2", "unshare", "uselib", "userfaultfd", "ustat", "vhangup", "vm86", "vm86old",
    ]
}
