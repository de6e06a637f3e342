// CatalogueDKIM.swift - the table `[dkim]`.

extension Catalogue {
    static let dkim = Section<Settings.DKIM>(
        name: "dkim", storage: .one(\.dkim), check: { $0.dkim($1) },
        text: "DKIM signing of outgoing mail; see Docs/Guides/DKIM.md.",
        keys: [
            Key(
                "keys", Self.keyPattern, \.keys,
                "The location of the private key files. The node finds new, changed and "
                    + "deleted files within 5 seconds; see Docs/Guides/Files.md#dkim-keys."
            ).ofMachine,
            Key(
                "own", .host, \.own,
                "A domain whose key adds a signature regardless of the domain in From. Mail with "
                    + "several authors is never signed."),
            Key(
                "check_dns", .flag, \.checksDNS,
                "Signs with a key only after a matching DNS record has been found. Disable this "
                    + "check if the relay's DNS servers do not return the public records."),
            Key(
                "canonicalization", .choice, \.canonicalization,
                "The canonicalization of the header and the body. Relaxed signatures remain "
                    + "valid if whitespace changes."),
            Key(
                "oversign", .flag, \.oversign,
                "Makes the signature invalid if somebody adds another From, Subject or similar "
                    + "field."),
            Key(
                "expires", .duration("0s", to: "365d"), \.expires,
                "How long a signature remains valid after the message was accepted. \"0s\" means "
                    + "forever. The time must be longer than delivery.expire."),
        ])

    private static var keyPattern: Kind<KeyPattern> {
        .text(
            "path pattern", like: "\"\(Settings.DKIM().keys.text)\"",
            rule: "a path with {domain} and {selector}", { KeyPattern($0) }, print: { $0.text })
    }
}
