package import ClusterModel

/// A DNS query with one question (RFC 1035, section 4.1).
package struct DNSQuery: Sendable {
    private static let headerSize = 12
    private static let nameSizeLimit = 255
    private static let labelSizeLimit = 63
    /// The size of a reply that every resolver accepts over UDP.
    private static let replySizeLimit = 512
    private static let typeA: [UInt8] = [0, 1]
    private static let typeAAAA: [UInt8] = [0, 28]
    private static let classInternet: [UInt8] = [0, 1]

    private enum ResponseCode: UInt8 {
        case noError = 0
        case serverFailure = 2
        case nameError = 3
    }

    /// The labels of the name, in lower case.
    package let labels: [String]
    private let header: [UInt8]
    /// The name, type and class, as they were sent.
    private let question: [UInt8]

    /// Parses a datagram; nil unless it is a standard query.
    package init?(_ bytes: [UInt8]) {
        // QR and OPCODE are 0, and QDCOUNT is 1.
        guard bytes.count > Self.headerSize, bytes[2] & 0xF8 == 0, bytes[4] == 0, bytes[5] == 1 else { return nil }
        var labels: [String] = []
        var position = Self.headerSize
        while case let size = Int(bytes[position]), size > 0 {
            guard size <= Self.labelSizeLimit, position + size + 1 < bytes.count else { return nil }
            labels.append(String(decoding: bytes[(position + 1)...(position + size)], as: UTF8.self).lowercased())
            position += size + 1
        }
        let end = position + 1 + Self.typeA.count + Self.classInternet.count
        guard end <= bytes.count, position - Self.headerSize < Self.nameSizeLimit else { return nil }
        self.labels = labels
        header = Array(bytes[..<Self.headerSize])
        question = Array(bytes[Self.headerSize..<end])
    }

    /// The reply, given the name's addresses of both families; nil means that they could not be determined.
    ///
    /// Addresses that do not fit are left out.
    package func reply(with addresses: [IPAddress]?) -> [UInt8] {
        let code: ResponseCode = addresses.map { $0.isEmpty ? .nameError : .noError } ?? .serverFailure
        var answers: [UInt8] = []
        var count: UInt8 = 0
        for address in addresses ?? [] {
            let kind = (address.isIPv6 ? Self.typeAAAA : Self.typeA) + Self.classInternet
            let pointerToName: [UInt8] = [0xC0, UInt8(Self.headerSize)]
            let timeToLiveAndLength: [UInt8] = [0, 0, 0, 0, 0, UInt8(address.bytes.count)]
            let answer = Array([pointerToName, kind, timeToLiveAndLength, address.bytes].joined())
            guard question.suffix(kind.count).elementsEqual(kind),
                Self.headerSize + question.count + answers.count + answer.count <= Self.replySizeLimit
            else { continue }
            answers += answer
            count += 1
        }
        // QR and AA are set, RD is copied, and RA is set.
        let flags: [UInt8] = [0x84 | header[2] & 1, 0x80 | code.rawValue]
        let counts: [UInt8] = [0, 1, 0, count, 0, 0, 0, 0]
        return Array([Array(header[..<2]), flags, counts, question, answers].joined())
    }
}
