import ClusterModel
import ResourceSamples
import Testing

struct TCPTableTests {
    @Test func `Only open connections to the port are counted`() {
        let table = """
              sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
               0: 00000000:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1 1
               1: 0700010A:1F90 0100010A:D2F0 01 00000000:00000000 00:00000000 00000000     0        0 2 1
               2: 0700010A:1F90 0100010A:D2F2 06 00000000:00000000 03:00000F3C 00000000     0        0 0 3
               3: 0700010A:C350 0800010A:1F90 01 00000000:00000000 00:00000000 00000000     0        0 3 1
               4: 0000000000000000FFFF00000700010A:1F90 0000000000000000FFFF00000100010A:D2F4 08 00000000:00000000
            """
        #expect(TCPTable.connectionCount(to: 8080, in: table, ignoring: []) == 2)
        #expect(TCPTable.connectionCount(to: 8080, in: table, ignoring: [IPv4Address(rawValue: 0x0A01_0001)]) == 0)
    }

    @Test func `Connections to any listening port are counted, unless they come from inside`() {
        let table = """
            0: 00000000:0050 00000000:0000 0A 0
            1: 0700010A:0050 0100010A:D2F0 01 0
            2: 0700010A:0050 0700010A:D2F1 01 0
            3: 0200007F:0050 0100007F:D2F2 01 0
            4: 0700010A:C350 0800010A:0050 01 0
            """
        #expect(TCPTable.connectionCount(to: nil, in: table, ignoring: []) == 1)
        #expect(TCPTable.connectionCount(to: 80, in: table, ignoring: []) == 3)
    }

    @Test func `Listeners on a loopback address are told apart`() {
        let table = """
            0: 00000000:0050 00000000:0000 0A 0
            1: 0100007F:0051 00000000:0000 0A 0
            2: 00000000000000000000000001000000:0052 00000000000000000000000000000000:0000 0A 0
            3: 0700010A:0053 0100010A:D2F0 01 0
            """
        #expect(TCPTable.listeners(in: table).map(\.port) == [80, 81, 82])
        #expect(TCPTable.listeners(in: table).map(\.isLoopback) == [false, true, true])
    }
}
