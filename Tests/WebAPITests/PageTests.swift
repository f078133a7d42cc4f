import ControlMessages
import Foundation
import HTTPServer
import NIOHTTP1
import Testing
import WebMessages

@testable import WebAPI

/// What the server does for the page alone: the manual, xterm.js and the terminal's input.
struct PageTests {
    private let pages = PageFiles(
        folder: URL(filePath: #filePath).appending(path: "../../../agents/web").standardized.path
    )

    private func mediaType(of target: String) throws -> String? {
        let request = HTTPListener.Request(.GET, target, headers: [:])
        return try pages.response(for: request.path, to: request).headers.first(name: "content-type")
    }

    @Test func `The manual is served as text and pictures`() throws {
        #expect(try mediaType(of: "/manual/using/web.md") == "text/plain; charset=utf-8")
        #expect(try mediaType(of: "/manual/overview.png") == "image/png")
    }

    @Test(arguments: ["/manual", "/manual/using", "/manual/absent.md", "/manual/../web/app.js", "/xterm/other.js"])
    func `Nothing else is served from outside of the page's folder`(target: String) {
        #expect(throws: APIError.self) { try mediaType(of: target) }
    }

    @Test func `A missing xterm names its package`() {
        let files = InstalledFiles(pageFolder: "/absent", modulesFolder: "/absent")
        let error = #expect(throws: APIError.self) { try files.xtermStyles() }
        #expect(error?.details.detail.contains("apt install node-xterm") == true)
    }

    @Test func `The modules of xterm are wrapped without their tests`() throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString)
        let library = folder.appending(path: "xterm/lib")
        try FileManager.default.createDirectory(at: library, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        for name in ["xterm.js", "xterm.test.js", "xterm.js.map"] {
            try Data("// last line".utf8).write(to: library.appending(path: name))
        }
        let bytes = try InstalledFiles(pageFolder: "/absent", modulesFolder: folder.path).xtermModules()
        let expected = "export default {\n\"/xterm/xterm.js\"(module, exports, require) {\n// last line\n},\n};\n"
        #expect(String(decoding: bytes, as: UTF8.self) == expected)
    }

    @Test func `Text resizes a terminal, and bytes are its input`() throws {
        let resize = try Endpoint.terminalInput(Array("50 132".utf8), isText: true)
        #expect([resize.rows, resize.columns] == [50, 132])
        #expect(resize.data.isEmpty)
        #expect(try Endpoint.terminalInput(Array("50 132".utf8), isText: false).data == Data("50 132".utf8))
    }

    @Test(arguments: ["ls", "24", "0 80", "24 80 1", "24 70000", "-1 80"])
    func `Other text is refused`(text: String) {
        #expect(throws: APIError.self) { try Endpoint.terminalInput(Array(text.utf8), isText: true) }
    }
}
