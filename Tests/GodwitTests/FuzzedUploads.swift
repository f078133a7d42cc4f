import ClusterModel
import DatasetFiles
import Foundation
import LinuxSystem
import NIOHTTP1
import Testing

@testable import Containers
@testable import OpenID
@testable import WebAPI

// The seeds and checks of the fuzz targets that are not job files. Each `read` returns whether its input is accepted.

/// The first line is the value of `Content-Type`, and the rest is the body.
enum FuzzedMultipart {
    static let seeds: [[UInt8]] = [
        """
        multipart/form-data; boundary=b
        --b\r\nContent-Disposition: form-data; name="file"\r\n\r\nname: a\nimage: alpine:3\r\n--\r
        --b\r\ncontent-disposition: form-data; name=attachment; filename="d/a;%22ä"\r\nX: 1\r\n\r\n\r\n--b--\r\n
        """,
        """
        Multipart/Form-Data; charset=utf-8; boundary="--a b"
        preamble\r\n----a b \r\nContent-Type: text/csv\r\nContent-Disposition: form-data; filename=""; name=file\r
        \r\n1,2\r\n\r\n----a\0\r\r\n----a b--epilogue
        """,
    ].map { (text: String) in Array(text.utf8) }

    /// The network decides where a body is cut, so the result must not depend on that.
    static func read(_ bytes: [UInt8]) throws -> Bool {
        let whole = try? events(bytes, pieceBytes: bytes.count + 1)
        try #require((try? events(bytes, pieceBytes: bytes.count % 23 + 1)) == whole)
        return whole != nil
    }

    /// Adjacent pieces of data are joined.
    static func events(_ bytes: [UInt8], pieceBytes: Int) throws -> [MultipartParser.Event]? {
        let type = bytes.prefix { $0 != UInt8(ascii: "\n") }
        guard var parser = try MultipartParser(["content-type": String(decoding: type, as: UTF8.self)]) else {
            return nil
        }
        var events: [MultipartParser.Event] = []
        var data: [UInt8] = []
        for start in stride(from: type.count + 1, to: bytes.count, by: pieceBytes) {
            try parser.feed(Array(bytes[start...].prefix(pieceBytes))) { event in
                if case .data(let piece) = event { return data += piece }
                events += [.data(data), event]
                data = []
            }
        }
        try parser.finish()
        return events + [.data(data)]
    }
}

/// Three lines of JSON: a token's header, its claims, and the provider's key.
///
/// They are encoded after the mutation, because mutated base64 is hardly ever JSON.
enum FuzzedIDToken {
    private static let provider = OpenIDProvider(issuer: "https://a.example", clientID: "godwit")
    private static let now = Timestamp(seconds: 1_800_000_000)

    static let seeds: [[UInt8]] = [
        """
        {"alg": "RS256", "typ": "JWT", "kid": "1"}
        {"iss": "https://a.example", "aud": "godwit", "sub": "17", "iat": 1800000000, "exp": 1800000300, "a": null}
        {"kty": "RSA", "kid": "1", "use": "sig", "e": "AQAB", "n": "\(filler(256))"}
        """,
        #"""
        {"alg": "ES256"}
        {"iss": "https:\/\/a.example", "aud": ["wiki", "godwit"], "azp": "godwit", "sub": "\u00e4\ud83d\udc26", \#
        "iat": "1799999990", "nbf": 1.8e9, "exp": 1800000000.5, "realm": {"roles": ["a\"[", -0.1, true, {"\n": []}]}}
        {"kty": "EC", "crv": "P-256", "alg": "ES256", "x": "\#(filler(32))", "y": "\#(filler(31))"}
        """#,
    ].map { (text: String) in Array(text.utf8) }

    static func read(_ bytes: [UInt8]) throws -> Bool {
        _ = try? IDToken(String(decoding: bytes, as: UTF8.self), of: provider, now: now)
        let lines = bytes.split(separator: UInt8(ascii: "\n"), maxSplits: 2).map { Array($0) }
        guard lines.count == 3, let key = Claims(json: lines[2]).flatMap(SigningKey.init) else { return false }
        let text = "\(base64URL(lines[0])).\(base64URL(lines[1])).\(filler(key.algorithm == "RS256" ? 256 : 64))"
        guard let token = try? IDToken(text, of: provider, now: now) else { return false }
        try #require(!token.isSigned(byOneOf: [key]))
        // The cluster remembers a used token until it expires.
        try #require(token.expires > now)
        try #require(token.expires <= now + .seconds(IDToken.ageLimit + 3 * IDToken.clockTolerance))
        _ = token.claims["realm.roles"]?.texts
        return true
    }

    private static func filler(_ count: Int) -> String { base64URL([UInt8](repeating: 0xA5, count: count)) }
}

/// The header and descriptors of an Apptainer image; `unsquashfs` reads the rest.
enum FuzzedSIF {
    private static let squashFS = Array("hsqs".utf8) + [UInt8](repeating: 0, count: 24) + [4, 0, 0, 0]

    static var seeds: [[UInt8]] {
        let padding = [UInt8](repeating: 0, count: 128)
        return [image, Array("#!/usr/bin/env run-singularity\n".utf8) + squashFS, squashFS].map { $0 + padding }
    }

    /// Has two descriptors: the primary partition and the OCI configuration.
    private static var image: [UInt8] {
        let partition = 128
        let json = partition + 585
        let data = json + 585
        let configuration = #"{"WorkingDir": "/a"}"#.utf8
        var bytes = [UInt8](repeating: 0, count: data)
        func put(_ field: some Collection<UInt8>, at start: Int) {
            bytes.replaceSubrange(start..<start + field.count, with: field)
        }
        put("SIF_MAGIC".utf8, at: 32)
        put("oci-config.json".utf8, at: json + 73)
        let numbers: KeyValuePairs<Int, Int> = [
            88: 2, 96: partition,
            partition: 0x4004, partition + 4: 1, partition + 17: data, partition + 25: squashFS.count,
            partition + 201: 1, partition + 205: 2,
            json: 0x4006, json + 4: 1, json + 17: data + squashFS.count, json + 25: configuration.count,
        ]
        for (start, number) in numbers { put([UInt8(number & 0xFF), UInt8(number >> 8)], at: start) }
        return bytes + squashFS + configuration
    }

    static func read(_ bytes: [UInt8], at path: String) throws -> Bool {
        let file = try PathDescriptor(path)
        guard SIFFile.isSIF(file) else { return false }
        do {
            let image = try SIFFile(file, name: "a.sif")
            try #require(image.offset <= bytes.count)
            return true
        } catch let error as ContainerError where error.code == .imageInvalid {
            return false
        }
    }
}

/// The list of the files in one version of a dataset.
enum FuzzedDatasetManifest {
    private static let digest = String(repeating: "0f", count: 32)

    static let seeds: [[UInt8]] = [
        "d|a|0|||d|a/b|0|||f|a/b/1.csv|12|\(digest)||l|c|0|a/b||",
        "x|e\u{301}|0|\(digest)|\"etag-2\"|f|\u{E9}|5497558138880|\(digest)|1800000000.5|",
        "d|...|0|||d|.../..a|0|||l|.../..a/\u{301}|0|../..||",
    ].map { (text: String) in "godwit-manifest-1|\(text)".utf8.map { $0 == UInt8(ascii: "|") ? 0 : $0 } }

    /// Nodes create the entries in order, so no path may repeat, leave the tree or lead through a link.
    static func read(_ bytes: [UInt8]) throws -> Bool {
        guard let manifest = try? Manifest(bytes: bytes) else { return false }
        var kinds: [[ArraySlice<UInt8>]: Manifest.Entry.Kind] = [[]: .folder]
        for entry in manifest.entries {
            let names = Array(entry.path.utf8).split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
            try #require(!names.contains { "..".utf8.starts(with: $0) })
            try #require(kinds[Array(names.dropLast())] == .folder)
            try #require(kinds[names] == nil)
            kinds[names] = entry.kind
        }
        try #require(manifest.size >= 0)
        try #require(Manifest(entries: manifest.entries.reversed()).entries == manifest.entries)
        return true
    }
}
