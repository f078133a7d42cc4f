import Dispatch
import Testing

@testable import Jobs

struct PathSearchTests {
    @Test func theFirstThatIsMissingIsNamed() async {
        let search = PathSearch(patience: .seconds(240)) { !$0.hasSuffix("gone") }
        #expect(await search.missing(of: ["/a", "/b/gone", "/c/gone"]) == "/b/gone")
        #expect(await search.missing(of: ["/a"]) == nil)
        #expect(await search.missing(of: []) == nil)
    }

    @Test func aMountThatHangsHoldsUpNobody() async {
        let server = DispatchSemaphore(value: 0)
        let search = PathSearch(patience: .milliseconds(1)) { _ in
            server.wait()
            return false
        }
        for _ in 1...6 { #expect(await search.missing(of: ["/dead"]) == nil) }
        for _ in 1...6 { server.signal() }
    }
}
