// DomainDocuments.swift - `/v1/domains`: the domains whose mail is signed, and their DNS records.

package struct DomainPath: Document {
    package var domain = ""

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("domain", &self.domain)
    }
}

/// The query of a request about one domain.
package struct DomainOwnerQuery: Document {
    package var account: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "account", &self.account,
            "An account, or `platform:NAME`. If left out, the key's account or platform, "
                + "or the operator.")
    }
}

/// The query of `GET /v1/domains`.
package struct DomainQuery: Document {
    package static let usualLimit = 1000

    package var owner = DomainOwnerQuery()
    package var domain: String?
    package var after: String?
    package var includesAdopted: Bool?
    package var limit: Int?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        self.owner.visitMembers(&visitor)
        visitor.visitIfPresent("domain", &self.domain, "Only this domain.")
        visitor.visitCursor(&self.after)
        visitor.visitIfPresent(
            "adopted", &self.includesAdopted,
            "Also the removed domains of which this node still has an unused key file.")
        visitor.visitIfPresent(
            "limit", &self.limit, in: 1...Self.usualLimit,
            "The most domains; \(Self.usualLimit) if left out.")
    }
}

/// The body of `POST /v1/domains/{domain}/rotate`.
package struct DomainKeyRequest: Document {
    /// Four times an RSA key of 8192 bits.
    package static let keyBytesMax = 32 << 10
    package static let mayBeLeftOut = true

    package var owner = DomainOwnerQuery()
    package var selector: String?
    package var privateKey: String?
    package var isVerified: Bool?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        self.owner.visitMembers(&visitor)
        visitor.visitIfPresent(
            "selector", &self.selector,
            "The key's name in the DNS; else a new one is made. Only for operators.")
        visitor.visitIfPresent(
            "private_key", &self.privateKey,
            "An existing key, as in a key file; else a new one is made. It needs `selector`, "
                + "and the permission `administer`.")
        visitor.visitIfPresent(
            "verified", &self.isVerified,
            "Count the domain as verified and sign at once, whatever the DNS has. It needs the "
                + "permission `administer`."
        )
    }
}

/// The body of `POST /v1/domains`.
package struct AddDomainRequest: Document {
    package var domain = ""
    package var key = DomainKeyRequest()
    package var addsEd25519: Bool?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("domain", &self.domain, "Its key also signs for its subdomains.")
        self.key.visitMembers(&visitor)
        visitor.visitIfPresent("ed25519", &self.addsEd25519, "Also make an Ed25519 key.")
    }
}

/// `posthouse.domains/1`.
package struct DomainsDocument: Document {
    package var domains: [DomainDocument] = []
    package var accountDomains: [DomainDocument] = []
    package var next: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.domains/1")
        visitor.visit(
            "domains", &self.domains,
            "Those of the account that the request names, or else the caller's own.")
        visitor.visit(
            "account_domains", &self.accountDomains,
            "If an operator or a platform names no account: the domains of all its accounts. They "
                + "follow the last of `domains`. To change one, name its `account`.")
        visitor.visit(
            "next", &self.next, "Pass it as `after` to get the next page. Null on the last one.")
    }
}

/// `posthouse.domain/1`.
package struct DomainDocument: Document {
    package var domain = ""
    package var account: String?
    package var isVerified = false
    package var isDeclared = false
    package var isDisabled = false
    package var verifiedUntil: String?
    package var dmarc: String?
    package var records: [Record] = []
    package var retired: [Retired] = []
    package var files: [File] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.domain/1")
        visitor.visit("domain", &self.domain, "In lower case, and with `xn--` labels.")
        visitor.visitIfPresent("account", &self.account, "Left out for the operator's domains.")
        visitor.visit(
            "verified", &self.isVerified,
            "The record of the cluster's RSA key fits, or an operator vouches for it.")
        visitor.visit("declared", &self.isDeclared, "A `[[domain]]` of the settings declares it.")
        visitor.visit(
            "disabled", &self.isDisabled,
            "Its `[[domain]]` was removed, so the account's domain does not count as verified.")
        visitor.visitIfPresent(
            "verified_until", &self.verifiedUntil,
            "The record of an account's domain has gone. Publish it again before this time.")
        visitor.visitIfPresent(
            "dmarc", &self.dmarc,
            "For an account's domain: `present`, `unknown`, or `missing`, in which case "
                + "`records` proposes one.")
        visitor.visit("records", &self.records, "To be published.")
        visitor.visit("retired", &self.retired, "Of keys that sign no more.")
        visitor.visit(
            "files", &self.files,
            "The keys that come from key files. They sign in preference to the others.")
    }

    package struct Record: Document {
        /// Raw values appear in JSON.
        package enum State: String {
            case active, pending, next, lost
        }

        package var name = ""
        package var type = "TXT"
        package var value = ""
        package var purpose = "dkim"
        package var selector = ""
        package var state = ""
        package var isVouched = false
        package var dns = ""
        package var problem: String?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("name", &self.name, "The whole name, without a final dot.")
            visitor.visit("type", &self.type)
            visitor.visit("value", &self.value, "In one piece, without quotes.")
            visitor.visit(
                "purpose", &self.purpose,
                "`dkim`; or `dmarc` or `return_path`, which are advised and not needed.")
            visitor.visit("selector", &self.selector, "Empty unless it is a DKIM key.")
            visitor.visit(
                "state", &self.state,
                "`active`: the key signs. `pending`: it signs once its record fits. `next`: it "
                    + "then replaces another key. `lost`: its seal key is gone.")
            visitor.visit("vouched", &self.isVouched, "It signs whatever the DNS has.")
            visitor.visit("dns", &self.dns, "`fits`, `missing`, `differs` or `unknown`.")
            visitor.visit("problem", &self.problem, "What a lookup for this answer found wrong.")
        }
    }

    package struct Retired: Document {
        package var name = ""
        package var deleteAfter = ""

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("name", &self.name)
            visitor.visit(
                "delete_after", &self.deleteAfter, "Until then, mail in transit needs the record.")
        }
    }

    package struct File: Document {
        package var selector = ""
        package var path: String?
        package var peers: [String] = []
        package var isAdopted = false
        package var isRemoved: Bool?
        package var dns = ""
        package var problem: String?

        package init() {}

        package var isInUse: Bool { !self.isAdopted && self.isRemoved != true }

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("selector", &self.selector)
            visitor.visit("path", &self.path, "Null if the answering node has no such file.")
            visitor.visit(
                "peers", &self.peers, "Empty, since every node signs with the stored key.")
            visitor.visit(
                "adopted", &self.isAdopted,
                "The key was handed over to the commands; the file is unused.")
            visitor.visitIfPresent(
                "removed", &self.isRemoved,
                "True if the key was removed through another node; the file is unused.")
            visitor.visit("dns", &self.dns, "As in `records`; in a list always `unknown`.")
            visitor.visit("problem", &self.problem)
        }
    }
}
