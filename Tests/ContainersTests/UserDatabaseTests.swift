import Testing

@testable import Containers

/// The stage `slurm` runs jobs as a user from a real LDAP server.
struct UserDatabaseTests {
    @Test func passwordHashesAndMembersStayOnTheNode() {
        #expect(UserDatabase.passwd.publicLines(of: "ada:$6$hash:7:8::/a:/bin/sh") == "ada:x:7:8::/a:/bin/sh\n")
        #expect(UserDatabase.group.publicLines(of: "lab:*:8:ada,bo\nbroken") == "lab:x:8:\n")
    }
}
