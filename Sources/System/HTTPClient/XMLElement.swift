internal import CExpat

/// An element of an XML document, without its attributes.
package struct XMLElement {
    /// The tag name.
    package var name = ""
    /// The text directly inside the element.
    package var text = ""
    /// The child elements, in document order.
    package var children: [XMLElement] = []

    /// The first child with this name, or an empty element if there is none.
    package subscript(name: String) -> XMLElement { children.first { $0.name == name } ?? XMLElement() }

    /// The first element with this name at any depth.
    package func descendant(_ name: String) -> XMLElement? {
        for child in children {
            if let found = child.name == name ? child : child.descendant(name) { return found }
        }
        return nil
    }

    /// Whether libexpat is installed, without which no document can be read.
    package static var canParse: Bool { godwit_expat_load() }

    /// The root element; nil if the document is malformed.
    package static func parse(_ bytes: [UInt8]) -> XMLElement? {
        guard godwit_expat_load(), let count = Int32(exactly: bytes.count) else { return nil }
        let builder = Builder()
        let reader = unsafe godwit_expat_reader(
            context: Unmanaged.passUnretained(builder).toOpaque(),
            open: { context, name in
                guard let name = unsafe name else { return }
                unsafe Builder.at(context)?.open.append(XMLElement(name: String(cString: name)))
            },
            text: { context, bytes, count in
                let text = unsafe String(
                    decoding: UnsafeRawBufferPointer(start: bytes, count: Int(count)),
                    as: UTF8.self
                )
                unsafe Builder.at(context)?.add(text)
            },
            close: { context in unsafe Builder.at(context)?.close() }
        )
        // Documents may be nested up to 32 levels deep.
        return unsafe godwit_expat_parse(bytes, count, 32, reader) ? builder.open.first?.children.first : nil
    }

    private final class Builder {
        /// The stack of open elements, with a placeholder for the document at the bottom.
        var open = [XMLElement()]

        static func at(_ context: UnsafeMutableRawPointer?) -> Builder? {
            guard let context = unsafe context else { return nil }
            return unsafe Unmanaged<Builder>.fromOpaque(context).takeUnretainedValue()
        }

        func add(_ text: String) { open[open.count - 1].text += text }

        func close() {
            guard open.count > 1 else { return }
            let element = open.removeLast()
            open[open.count - 1].children.append(element)
        }
    }
}
