// PublicSuffixes.swift - the names under which anybody can get a domain, from libpsl.
//
// Never     called by `apply`: two nodes may have lists of different ages.
// Standard  RFC 7489 §3.2 (the organizational domain).

import CPSL

/// Names are in lower case and A-labels.
package enum PublicSuffixes {
    /// The newer of the distribution's file and the library's own list.
    /// `unsafe`: libpsl only reads a list once it is loaded.
    nonisolated(unsafe) private static let list = psl_latest(nil)

    /// True for `co.uk` and `github.io`; and for all names, if there is no list.
    package static func contain(_ name: String) -> Bool {
        psl_is_public_suffix(self.list, name) != 0
    }

    /// `example.co.uk` for `mail.example.co.uk`. Nil for a public suffix.
    package static func organization(of name: String) -> String? {
        name.withCString { psl_registrable_domain(self.list, $0).map { String(cString: $0) } }
    }
}
