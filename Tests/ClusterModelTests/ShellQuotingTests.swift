import ClusterModel
import Testing

struct ShellQuotingTests {
    @Test func `A quote is escaped even if a combining mark follows it`() {
        #expect(Array("a'\u{301}; b".quotedForShell.utf8) == Array("'a'\\''\u{301}; b'".utf8))
    }
}
