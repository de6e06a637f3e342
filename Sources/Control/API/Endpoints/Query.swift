// Query.swift - converts between a URL's query parameters and a typed `Document`.
//
// Many queries are filters. If a bad parameter were ignored, the request would select more than its
// caller intended. All endpoints therefore share one strict reader. It rejects an undeclared
// parameter with a 400 that names the parameter, and it treats an empty value as a value.
//
// For example, the typo `?acount=shop` is an error. If a script sends `?account=$NAME` while the
// variable is unset, the handler receives an empty name instead of no filter.
//
// An endpoint can declare one of two exceptions. Outside `/v1`, `IgnoredQuery` ignores the whole
// query. `QueryStyle.form` treats an empty value as absent.
//
// The reader expects names and values that are already percent-decoded (RFC 3986 §2.1). A list is
// written by repeating its name.

package import Primitives

package typealias Parameter = (name: String, value: String)

package enum QueryStyle: Equatable, Sendable {
    /// An empty value is a value, so that an unset variable in a script never widens a filter.
    case strict
    /// An empty value is treated as absent, as in a web form, except for the listed names.
    case form(keepingEmpty: Set<String>)
    case ignored
}

extension Document {
    /// Reads a query. Every endpoint uses this initializer.
    package init(query: [Parameter]) throws(APIError) {
        var known: [String] { Self.schema.members.map(\.name) }
        var given = query
        switch Self.queryStyle {
        case .strict: break
        case .ignored: given = []
        case .form(let kept):
            given.removeAll {
                $0.value.isEmpty && !kept.contains($0.name) && known.contains($0.name)
            }
        }
        let members = given.map { JSON.Member(name: $0.name, value: .text($0.value)) }
        do {
            try self.init(json: .object(members), from: .query)
        } catch {
            guard case .unknown(let name) = error else { throw .invalid(error.reason) }
            let names = known.isEmpty ? "none" : known.joined(separator: ", ")
            throw .invalid("unknown parameter \(name); there are \(names)")
        }
    }

    package init(request json: JSON) throws(APIError) {
        do {
            try self.init(json: json, from: .request)
        } catch {
            throw .invalid(error.reason)
        }
    }

    static func accepts(_ query: [Parameter]) -> Bool {
        if case .success = Result(catching: { try Self(query: query) }) { true } else { false }
    }

    /// The document's members as query parameters, which `init(query:)` can read back.
    var parameters: [Parameter] {
        guard case .object(let members) = self.json else { return [] }
        return members.filter { !$0.value.isNull }.flatMap { member in
            (member.value.asList ?? [member.value]).map { value in
                (member.name, value.asText ?? String(decoding: value.bytes, as: UTF8.self))
            }
        }
    }
}

/// Encodes a text for use in a URL. Only unreserved characters remain unchanged.
package func percentEncoded(_ text: String) -> String {
    let hex = Array("0123456789ABCDEF".utf8)
    var bytes: [UInt8] = []
    for byte in text.utf8 {
        switch byte {
        case 0x30...0x39, 0x41...0x5A, 0x61...0x7A, UInt8(ascii: "-"), UInt8(ascii: "."),
            UInt8(ascii: "_"), UInt8(ascii: "~"):
            bytes.append(byte)
        case _:
            bytes += [UInt8(ascii: "%"), hex[Int(byte >> 4)], hex[Int(byte & 15)]]
        }
    }
    return String(decoding: bytes, as: UTF8.self)
}

/// Returns the query with `%20` for each `+` that means a space. Forms encode a space as `+`, but
/// people type `ann+x@example.org` and `+01:00` without encoding them.
package func escapingSpaces(inQuery query: String) -> String {
    query.split(separator: "&").map { pair in
        let name = pair.prefix { $0 != "=" }
        let value = pair.dropFirst(name.count + 1)
        let escapes = value.uppercased()
        guard !escapes.contains("%20") else { return String(pair) }
        // A form escapes `@`, `=` and `:` too.
        let text: Substring =
            switch name {
            case "subject", "text", "action": value
            case "q": value[(value.lastIndex(of: "@") ?? value.startIndex)...]
            case "tag", "meta": escapes.contains("%3D") ? value : value.prefix(0)
            case "since", "until", "send_at":
                value.prefix(escapes.contains("%3A") ? "2026-03-02+".count : 0)
            case _: value.prefix(0)
            }
        let spaced = text.replacing("+", with: "%20")
        return "\(pair[..<text.startIndex])\(spaced)\(pair[text.endIndex...])"
    }.joined(separator: "&")
}
