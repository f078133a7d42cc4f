import JobModel
import LinuxSystem

/// The checks of `godwitd doctor` for SELinux, and for Ubuntu's restriction of user namespaces by AppArmor.
enum SecurityModules {
    private static let restriction = "apparmor_restrict_unprivileged_userns"

    /// The entries for this machine; there are none where neither module restricts anything.
    static func reports() -> [PrerequisiteReport] {
        let program = FileSystem.linkTarget("/proc/self/exe") ?? "/usr/bin/godwitd"
        var reports: [PrerequisiteReport] = []
        if Privileges.current.isRoot, (try? FileSystem.readLine("/sys/fs/selinux/enforce")) == "1" {
            let label = (try? ExtendedAttributes.value(of: "security.selinux", on: program)) ?? []
            reports.append(selinux(program: program, label: String(decoding: label, as: UTF8.self)))
        }
        if Privileges.current.namespaceProblem != nil,
            (try? FileSystem.readLine("/proc/sys/kernel/\(restriction)")) == "1"
        {
            reports.append(appArmor(program: program))
        }
        return reports
    }

    /// The targeted policy lets systemd run a program of type `bin_t` unconfined.
    static func selinux(program: String, label: String) -> PrerequisiteReport {
        let type = label.split(separator: ":").dropFirst(2).first ?? "unlabeled_t"
        guard type != "bin_t" else {
            return .present("selinux", "enforcing, which is untested; `ausearch -m avc -ts recent` lists denials")
        }
        return .absent(
            "selinux",
            "enforcing, and \(program) has the type \(type)",
            cost: "SELinux may keep systemd from starting the agent, or the agent from starting containers.",
            remedy: "Install the RPM, or run: chcon -t bin_t \(program.quotedForShell)"
        )
    }

    /// The programs that the agent starts inherit its profile.
    static func appArmor(program: String) -> PrerequisiteReport {
        // Several users may each have their own archive, and so their own profile.
        let name = String(program.dropFirst().map { $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "." })
        let path = program.map { #"\"*?[]{}^@"#.contains($0) ? "\\\($0)" : "\($0)" }.joined()
        let profile = "abi <abi/4.0>, profile \(name) \"\(path)\" flags=(unconfined) { userns, }"
        let file = "/etc/apparmor.d/\(name)"
        return .absent(
            "apparmor",
            "kernel.\(restriction) is 1",
            cost: "Without an AppArmor profile, an agent without root cannot use runc.",
            remedy: "An administrator can allow user namespaces to all who can run or replace this file. "
                + "As root: printf '%s\\n' \(profile.quotedForShell) >\(file) "
                + "&& apparmor_parser -r \(file)"
        )
    }
}
