// SESIdentities.swift - SES's identities: an account's domains.
//
// Never     gives the DNS records, for which SES has no member. `/v1/domains` does.

import API
import HTTPServer
import Logging
import Primitives
import SES

extension SESService {
    /// One request for verification attributes may name this many identities, as at SES.
    private static var identitiesMax: Int { 100 }

    private func page(_ call: Call, _ paging: Paging) async throws -> DomainsDocument {
        var query = DomainQuery()
        (query.after, query.limit) = (paging.after, paging.size)
        return try await self.domains.list(query, for: call.ownAccount)
    }

    /// Does not ask the DNS.
    private func domain(_ call: Call, named name: String) async throws -> DomainDocument? {
        var query = DomainQuery()
        query.domain = name
        do {
            return try await self.domains.list(query, for: call.ownAccount).domains.first
        } catch let error as APIError where error.code == .invalid {
            return nil  // such as an address
        }
    }

    // MARK: Version 2.

    func listIdentities(_ call: Call) async throws -> JSON {
        call.changedNothing()
        var (part, type, status): (String?, String?, String?)
        let paging = try Members.reading(call.members()) { members throws(SESError) in
            try members.object("Filter") { filter throws(SESError) in
                part = try filter.text("IDENTITY_NAME_CONTAINS")?.lowercased()
                type = try filter.text("IDENTITY_TYPE")
                status = try filter.text("VERIFICATION_STATUS")
            }
            return try Paging(&members, size: "PageSize")
        }
        let page = try await self.page(call, paging)
        let found = page.domains.filter { one in
            (type == nil || type == "DOMAIN") && (status == nil || status == one.status)
                && part.map { $0.isEmpty || one.domain.contains($0) } != false
        }
        let items = found.map { one -> JSON in
            [
                "IdentityType": "DOMAIN", "IdentityName": .text(one.domain),
                "SendingEnabled": .flag(one.isVerified), "VerificationStatus": .text(one.status),
            ]
        }
        return Paging.page("EmailIdentities", items, next: page.next)
    }

    func createIdentity(_ call: Call) async throws -> JSON {
        var request = AddDomainRequest()
        request.domain = try Members.reading(call.members()) { members throws(SESError) in
            members.skip(["ConfigurationSetName"])
            // Neither tags nor a client's own key are kept, so either is refused by its name.
            _ = try members.objects("Tags") { _ in }
            try members.object("DkimSigningAttributes") { $0.skip(["NextSigningKeyLength"]) }
            return try members.requiredText("EmailIdentity")
        }
        guard !request.domain.contains("@") else {
            throw SESError.invalid(
                "EmailIdentity takes a domain; single addresses are not verified")
        }
        if let known = try await self.domain(call, named: request.domain) {
            throw SESError(.exists, "the account has \(known.domain) already")
        }
        return try await call.audit("domain added", call.facts(request.domain)) {
            try await self.domains.add(request, for: call.ownAccount, isConfined: true, audit: $0)
                .identity
        }
    }

    func showIdentity(_ call: Call) async throws -> JSON {
        try await self.domains.show(
            call.domainInPath(), for: call.ownAccount, isConfined: true, mustAsk: false
        )
        .identity
    }

    func deleteIdentity(_ call: Call) async throws -> JSON {
        let domain = try call.domainInPath()
        _ = try await call.audit("domain removed", call.facts(domain)) {
            try await self.domains.remove(domain, for: call.ownAccount, isConfined: true, audit: $0)
        }
        return [:]
    }

    // MARK: Version 1.

    func listIdentities(_ call: Call, form: JSON) async throws -> JSON {
        let (type, paging) = try Members.reading(form) { members throws(SESError) in
            (
                try members.choice("IdentityType", of: "Domain", "EmailAddress"),
                try Paging(&members, size: "MaxItems")
            )
        }
        let page = type == "EmailAddress" ? DomainsDocument() : try await self.page(call, paging)
        return Paging.page("Identities", page.domains.map { .text($0.domain) }, next: page.next)
    }

    func verification(_ call: Call, form: JSON) async throws -> JSON {
        let names = try Members.reading(form) { members throws(SESError) in
            try members.texts("Identities")
        }
        guard names.count <= Self.identitiesMax else {
            throw SESError.invalid("Identities takes \(Self.identitiesMax) at most")
        }
        var entries: [JSON.Member] = []
        for name in names {
            guard let found = try await self.domain(call, named: name) else { continue }
            let value: JSON = ["VerificationStatus": found.isVerified ? "Success" : "Pending"]
            entries.append(JSON.Member(name: "entry", value: ["key": .text(name), "value": value]))
        }
        return ["VerificationAttributes": .object(entries)]
    }
}

extension Call {
    fileprivate func facts(_ domain: String) -> Logger.Metadata {
        ["account": "\(self.ownAccount)", "domain": "\(domain)"]
    }

    fileprivate func domainInPath() throws(SESError) -> String {
        guard !self.nameInPath.contains("@") else {
            throw SESError(.notFound, "an address is no identity here; ask for its domain")
        }
        return self.nameInPath
    }
}

extension DomainDocument {
    fileprivate var status: String { self.isVerified ? "SUCCESS" : "PENDING" }

    /// With the origin `EXTERNAL`, a token is a selector, and no CNAME into Amazon's zone.
    fileprivate var identity: JSON {
        let selectors = self.records.filter { $0.purpose == "dkim" }.map { JSON.text($0.selector) }
        return [
            "IdentityType": "DOMAIN", "VerifiedForSendingStatus": .flag(self.isVerified),
            "VerificationStatus": .text(self.status), "FeedbackForwardingStatus": true,
            "DkimAttributes": [
                "SigningEnabled": true, "Status": .text(self.status), "Tokens": .list(selectors),
                "SigningAttributesOrigin": "EXTERNAL",
            ],
        ]
    }
}
