import CYAML
import ClusterModel

/// A parser event of libyaml.
struct YAMLEvent {
    enum Kind: Equatable {
        case scalar(String, isPlain: Bool)
        case alias(String)
        case sequence, mapping
        /// The end of a sequence or mapping.
        case end
    }

    var kind: Kind
    var position: SourcePosition
    var anchor: String?
    var tag: String?

    /// The events of a text's only document; parsing stops beyond the depth or node limit.
    static func all(in text: String) throws(YAMLParseError) -> [YAMLEvent] {
        let bytes = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: text.utf8.count + 1)
        // The parser stores a pointer to itself, so it needs a stable address.
        let parser = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)
        defer { _ = unsafe (bytes.deallocate(), parser.deallocate()) }
        guard unsafe yaml_parser_initialize(parser) == 1 else { throw YAMLParseError(problem: "memory is exhausted") }
        defer { unsafe yaml_parser_delete(parser) }
        unsafe yaml_parser_set_input_string(parser, bytes.baseAddress, bytes.initialize(fromContentsOf: text.utf8))

        var events = [YAMLEvent]()
        var depth = 0
        var nodeCount = 0
        while depth <= YAMLDocument.depthLimit, nodeCount <= YAMLDocument.nodeLimit * 2 {
            var raw = unsafe yaml_event_t()
            guard unsafe yaml_parser_parse(parser, &raw) == 1 else { throw unsafe parseError(of: parser, in: text) }
            defer { unsafe yaml_event_delete(&raw) }
            if unsafe raw.type == YAML_STREAM_END_EVENT { break }
            if unsafe raw.type == YAML_DOCUMENT_START_EVENT, !events.isEmpty {
                throw YAMLParseError(problem: "found another document", position: unsafe SourcePosition(raw.start_mark))
            }
            guard let event = unsafe YAMLEvent(raw) else { continue }
            depth += event.kind == .end ? -1 : event.kind == .sequence || event.kind == .mapping ? 1 : 0
            // This count includes mapping keys, which `nodeLimit` excludes, so the loop allows twice that limit.
            nodeCount += event.kind == .end ? 0 : 1
            events.append(event)
        }
        return events
    }

    init(kind: Kind, position: SourcePosition, tag: String?) {
        self.kind = kind
        self.position = position
        self.tag = tag
    }

    private init?(_ raw: yaml_event_t) {
        func text(_ pointer: UnsafeMutablePointer<yaml_char_t>?) -> String? {
            unsafe pointer.map { unsafe String(cString: $0) }
        }
        position = unsafe SourcePosition(raw.start_mark)
        switch unsafe raw.type {
        case YAML_SCALAR_EVENT:
            let scalar = unsafe raw.data.scalar
            let value = unsafe String(
                decoding: UnsafeBufferPointer(start: scalar.value, count: scalar.length),
                as: UTF8.self
            )
            kind = .scalar(value, isPlain: unsafe scalar.style == YAML_PLAIN_SCALAR_STYLE)
            (anchor, tag) = unsafe (text(scalar.anchor), text(scalar.tag))
        case YAML_SEQUENCE_START_EVENT:
            (kind, anchor, tag) = unsafe (
                .sequence, text(raw.data.sequence_start.anchor), text(raw.data.sequence_start.tag)
            )
        case YAML_MAPPING_START_EVENT:
            (kind, anchor, tag) = unsafe (
                .mapping, text(raw.data.mapping_start.anchor), text(raw.data.mapping_start.tag)
            )
        case YAML_ALIAS_EVENT: kind = .alias(unsafe text(raw.data.alias.anchor) ?? "")
        case YAML_SEQUENCE_END_EVENT, YAML_MAPPING_END_EVENT: kind = .end
        default: return nil
        }
    }

    private static func parseError(of parser: UnsafeMutablePointer<yaml_parser_t>, in text: String) -> YAMLParseError {
        let state = unsafe parser.pointee
        let problem = unsafe state.problem.map { unsafe String(cString: $0) } ?? "memory is exhausted"
        guard unsafe state.error != YAML_READER_ERROR else {
            let place = TextDecoder.sourcePosition(ofByte: unsafe state.problem_offset, in: Array(text.utf8))
            return YAMLParseError(problem: problem, position: place, isInvalidCharacter: true)
        }
        var error = YAMLParseError(problem: problem, position: unsafe SourcePosition(state.problem_mark))
        error.context = unsafe state.context.map {
            unsafe (String(cString: $0), SourcePosition(state.context_mark))
        }
        return error
    }
}

extension SourcePosition {
    /// The position of the first character.
    static let start = SourcePosition(line: 1, column: 1)

    fileprivate init(_ mark: yaml_mark_t) { self.init(line: mark.line + 1, column: mark.column + 1) }
}
