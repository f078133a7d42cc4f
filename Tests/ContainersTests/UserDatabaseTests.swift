import Testing

@testable import Containers

/// The stage `slurm` runs jobs as a user from a real LDAP server.
struct UserDatabaseTests {
    @Test func passwordHashesAndMembersStayOnTheNode() {
        #expect(UserDatabase.passwd.publicLines(of: "ada:$6$hash:7:8::/a:/bin/sh") == "ada:x:7:8::/a:/bin/sh\n")
        #expect(UserDatabase.group.publicLines(of: "lab:*:8:ada,bo\nbroken") == "lab:x:8:\n")
    }

    @Test func aUserGetsTheNodesNameUnlessTheImageHasTakenIt() async {
        #expect(await UserDatabase.name(ofUser: 0) == "root")
        #expect(await UserDatabase.name(ofUser: 3_999_999_123) == nil)
        let image = "ubuntu:x:1000:1000::/home/ubuntu:/bin/sh"
        for (name, expected) in [("ada", "ada"), ("ubuntu", "user1001"), (nil, "user1001")] {
            let text = ImageUsers.passwdText(image, adding: .init(uid: 1001, gid: 50), as: name)
            #expect(text == "\(image)\n\(expected):x:1001:50::/:/bin/sh\n")
        }
    }
}
