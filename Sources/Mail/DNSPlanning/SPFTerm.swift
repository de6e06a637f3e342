// SPFTerm.swift - the syntax of one term of an SPF record, such as `-all` or `mx:example.com/24`.
//
// Standard  RFC 7208 §4.6.1, §5, §6, §12 (the grammar).

import Primitives

enum SPFTerm {
    enum Qualifier: Character {
        case pass = "+"
        case fail = "-"
        case softfail = "~"
        case neutral = "?"
    }

    /// A name that is nil stands for the record's own domain.
    enum Mechanism {
        case all
        /// `ip4` or `ip6`. Nil is a range of IPv4-mapped addresses, which matches no client.
        case range(AddressRange?)
        case include(SPFDomainSpec)
        case exists(SPFDomainSpec)
        case ptr(SPFDomainSpec?)
        case a(SPFDomainSpec?, Prefixes)
        case mx(SPFDomainSpec?, Prefixes)
    }

    /// How many bits of a host's address a client must share.
    struct Prefixes {
        let v4: Int
        let v6: Int
    }

    case directive(Qualifier, Mechanism)
    case redirect(SPFDomainSpec)
    /// `exp`, which changes only the text of a refusal.
    case explanation
    case unknownModifier

    /// Returns nil if the term is malformed.
    init?(_ text: String) {
        guard text.utf8.allSatisfy({ (0x21...0x7E).contains($0) }) else { return nil }
        let name = text.prefix { $0.isLetter || $0.isNumber || "-_.".contains($0) }
        if name.first?.isLetter == true, text[name.endIndex...].hasPrefix("=") {
            let value = text[name.endIndex...].dropFirst()
            guard let term = Self.modifier(name.lowercased(), value) else { return nil }
            self = term
        } else {
            let qualifier = text.first.flatMap(Qualifier.init)
            guard let mechanism = Self.mechanism(text.dropFirst(qualifier == nil ? 0 : 1)) else {
                return nil
            }
            self = .directive(qualifier ?? .pass, mechanism)
        }
    }

    private static func modifier(_ name: String, _ value: Substring) -> SPFTerm? {
        switch name {
        case "redirect": SPFDomainSpec(value).map(SPFTerm.redirect)
        case "exp": SPFDomainSpec(value) == nil ? nil : .explanation
        case _: SPFDomainSpec.isMacroString(value) ? .unknownModifier : nil
        }
    }

    private static func mechanism(_ text: Substring) -> Mechanism? {
        let name = text.prefix { $0 != ":" && $0 != "/" }.lowercased()
        var rest = text.dropFirst(name.count)
        let v6 = ["a", "mx"].contains(name) ? Self.takePrefix("//", 128, from: &rest) : 128
        let v4 = ["a", "mx"].contains(name) ? Self.takePrefix("/", 32, from: &rest) : 32
        guard rest.isEmpty || rest.hasPrefix(":") else { return nil }
        if name == "ip4" || name == "ip6" { return Self.range(rest.dropFirst(), name == "ip4") }
        let target = SPFDomainSpec(rest.dropFirst())
        guard rest.isEmpty || target != nil else { return nil }
        switch name {
        case "all": return rest.isEmpty ? .all : nil
        case "include": return target.map(Mechanism.include)
        case "exists": return target.map(Mechanism.exists)
        case "ptr": return .ptr(target)
        case "a": return .a(target, Prefixes(v4: v4, v6: v6))
        case "mx": return .mx(target, Prefixes(v4: v4, v6: v6))
        case _: return nil
        }
    }

    private static func range(_ text: Substring, _ isV4: Bool) -> Mechanism? {
        var base = text
        let prefix = Self.takePrefix("/", isV4 ? 32 : 128, from: &base)
        guard let address = IPAddress(base), base.contains(":") != isV4 else { return nil }
        return .range(address.isV4 == isV4 ? AddressRange("\(address)/\(prefix)") : nil)
    }

    /// Removes a prefix length from the end of the text and returns it, or else returns `bits`. A
    /// malformed length stays in the text, which is then neither a name nor an address.
    private static func takePrefix(_ mark: String, _ bits: Int, from text: inout Substring) -> Int {
        let digits = String(text.reversed().prefix(while: \.isNumber).reversed())
        guard let length = Int(digits), length <= bits, text.hasSuffix("\(mark)\(length)") else {
            return bits
        }
        text.removeLast(mark.count + digits.count)
        return length
    }
}
