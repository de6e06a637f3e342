// DomainEndpoints.swift - the endpoints for the domains whose mail is signed.

extension API {
    package static let listDomains = HTTPEndpoint(
        .get, "/v1/domains", name: "listDomains", topic: "Domains", permission: .readAccount,
        summary: "Lists the domains that have DKIM keys, in the cluster or in files.",
        query: DomainQuery.self, answer: DomainsDocument.self, errors: .ofReading,
        details: "It asks no DNS server: `dns` is what the last check has found.")

    package static let addDomain = HTTPEndpoint(
        .post, "/v1/domains", name: "addDomain", topic: "Domains", permission: .operateAccount,
        summary: "Gives a domain a DKIM key, and returns the records to publish.",
        request: AddDomainRequest.self, answer: DomainDocument.self,
        errors: [.fromFile] + .ofChanging,
        details: "It is safe to repeat: a domain that exists keeps its key.")

    package static let showDomain = HTTPEndpoint(
        .get, "/v1/domains/{domain}", name: "showDomain", topic: "Domains",
        permission: .readAccount, summary: "Shows a domain, and what the DNS has now.",
        parameters: DomainPath.self, answer: DomainDocument.self,
        errors: [.noSuchDomain] + .ofReading,
        details: "The lookups count as the domain's periodic check, so they can end a rotation.")

    package static let rotateDomain = HTTPEndpoint(
        .post, "/v1/domains/{domain}/rotate", name: "rotateDomain", topic: "Domains",
        permission: .operateAccount,
        summary: "Makes a new key, which signs once its record is seen.",
        parameters: DomainPath.self, request: DomainKeyRequest.self, answer: DomainDocument.self,
        errors: [.noSuchDomain, .fromFile] + .ofChanging,
        details: "While a new key waits for its record, a repeat makes no further key.")

    package static let removeDomain = HTTPEndpoint(
        .delete, "/v1/domains/{domain}", name: "removeDomain", topic: "Domains",
        permission: .administer, summary: "Deletes a domain's keys.",
        parameters: DomainPath.self, answer: DomainDocument.self,
        errors: [.noSuchDomain, .fromFile] + .ofChanging,
        details: "The answer lists all its records as `retired`.")
}

extension ErrorCode {
    package static let noSuchDomain = Self("no_such_domain", 404, "The domain has no DKIM key.")
}
