// MessageMeta.swift - an application's own data on a message, which its events return.

package import Primitives

package enum MessageMeta {
    package static let bytesMax = 2048

    /// As the fact `meta` has it.
    package static func text(of meta: JSON) throws(DraftFault) -> String {
        let bytes = meta.bytes
        guard case .object = meta, bytes.count <= Self.bytesMax else {
            throw .invalid("meta takes a JSON object of \(Self.bytesMax) bytes at most")
        }
        do {
            _ = try JSON.parse(bytes, depthLimit: JSON.embeddedDepthLimit)
        } catch {
            throw .invalid("meta has more than \(JSON.embeddedDepthLimit) levels")
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// The same for all texts that differ only in the order of their members.
    package static func sorted(_ text: String) -> String {
        // What `text(of:)` has written is JSON.
        guard let json = try? JSON.parse(Array(text.utf8)) else { return text }
        return String(decoding: Self.sorted(json: json).bytes, as: UTF8.self)
    }

    private static func sorted(json: JSON) -> JSON {
        if case .list(let items) = json { return .list(items.map(Self.sorted(json:))) }
        guard case .object(let members) = json else { return json }
        return .object(
            members.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
                .map { JSON.Member(name: $0.name, value: Self.sorted(json: $0.value)) })
    }
}
