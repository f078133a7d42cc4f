import ClusterModel
import Testing

@testable import Agent

struct SecurityModulesTests {
    @Test func `Under SELinux only a program with another type than bin_t needs a new label`() {
        #expect(SecurityModules.selinux(program: "/usr/bin/godwitd", label: "system_u:object_r:bin_t:s0\0").isPresent)
        let moved = SecurityModules.selinux(program: "/opt/a b/godwitd", label: "user_u:object_r:user_home_t:s0\0")
        #expect(moved.detail.hasSuffix("user_home_t"))
        #expect(moved.remedy.hasSuffix("chcon -t bin_t '/opt/a b/godwitd'"))
    }

    @Test func `A path adds no command and no pattern to the AppArmor profile that root installs`() {
        let remedy = SecurityModules.appArmor(program: "/a'b/*/godwitd").remedy
        #expect(remedy.contains(#" "/a'\''b/\*/godwitd" "#))
        #expect(remedy.hasSuffix("apparmor_parser -r /etc/apparmor.d/a.b...godwitd"))
    }
}
