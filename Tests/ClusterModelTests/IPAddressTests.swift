import JobModel
import Testing

struct IPAddressTests {
    @Test func `Networks are read, and written as RFC 5952 has it`() {
        let good = [
            "::": "::/128", "FD00:0:0:1:0:0:0:01": "fd00:0:0:1::1/128", "1:0:0:2:3:0:0:4": "1::2:3:0:0:4/128",
            "1:0:2:3:4:5:6:7": "1:0:2:3:4:5:6:7/128", "fdff::1/9": "fd80::/9", "10.255.0.1/12": "10.240.0.0/12",
            "1.2.3.4/0": "0.0.0.0/0",
        ]
        let bad = [
            "", "/", ":", ":::", "1::2::3", "1:2", "::12345", "::+1", "::/129", "::/-1", "1.2.3.4/33",
            "1:2:3:4:5:6:7::8",
        ]
        for text in good.keys + bad { #expect(IPPrefix(text)?.network.description == good[text], "\(text)") }
    }
}
