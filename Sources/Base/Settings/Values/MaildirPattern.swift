// MaildirPattern.swift - the path in `via = "maildir:/srv/mail/{domain}/{user}"`.

package struct MaildirPattern: Hashable, Sendable {
    /// Bytes of one name in a path, at most (NAME_MAX).
    package static let nameBytesLimit = 255

    /// The folders before the first placeholder. They must exist for any delivery.
    package let root: String
    private let rest: [String]

    package var text: String { ([self.root] + self.rest).joined(separator: "/") }

    /// Nil unless the path is absolute, begins with a fixed folder and has only known placeholders.
    package init?(_ text: some StringProtocol) {
        let names = text.split(separator: "/").map { String($0) }
        let fixed = names.prefix { !$0.contains("{") }
        let bare = Self.fill(String(text), user: "", domain: "")
        guard text.hasPrefix("/"), !fixed.isEmpty,
            bare.utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7F && !"{}".utf8.contains($0) })
        else { return nil }
        self.root = "/" + fixed.joined(separator: "/")
        self.rest = Array(names.dropFirst(fixed.count))
    }

    /// The folders from `root` down to a mailbox; nil if a name could lead anywhere else.
    package func folders(user: String, domain: String) -> [String]? {
        guard Self.isSafe(user), Self.isSafe(domain) else { return nil }
        let names = self.rest.map { Self.fill($0, user: user, domain: domain) }
        return names.allSatisfy { $0.utf8.count <= Self.nameBytesLimit } ? names : nil
    }

    /// Compares bytes: as a Character, a slash with a combining mark is not a slash.
    private static func isSafe(_ name: String) -> Bool {
        !name.isEmpty && name.utf8.first != UInt8(ascii: ".")
            && name.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7F && $0 != UInt8(ascii: "/") }
    }

    /// In one pass, because a local part may itself contain "{domain}".
    private static func fill(_ text: String, user: String, domain: String) -> String {
        text.split(separator: "{user}", omittingEmptySubsequences: false)
            .map { String($0).replacing("{domain}", with: domain) }.joined(separator: user)
    }
}
