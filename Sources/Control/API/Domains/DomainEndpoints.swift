// DomainEndpoints.swift - the endpoints for the domains whose mail is signed.

extension API {
    package static let listDomains = HTTPEndpoint(
        .get, "/v1/domains", name: "listDomains", topic: "Domains", permission: .readAccount,
        isForAccounts: true, spansAccounts: true, testKeys: .allowed,
        summary: "Lists the domains that have DKIM keys, in the cluster or in files.",
        query: DomainQuery.self, answer: DomainsDocument.self,
        errors: [.noSuchAccount] + .ofReading,
        details: "It asks no DNS server: `dns` is what the last check has found.")

    package static let addDomain = HTTPEndpoint(
        .post, "/v1/domains", name: "addDomain", topic: "Domains", permission: .operateAccount,
        isForAccounts: true, spansAccounts: true, testKeys: .noDomainChanges,
        summary: "Gives a domain a DKIM key, and returns the records to publish.",
        query: DomainOwnerQuery.self, request: AddDomainRequest.self, answer: DomainDocument.self,
        errors: [.fromFile, .noSuchAccount, .tooManyDomains, .tooManyDomainRequests] + .ofChanging,
        details: "It is safe to repeat: a domain that exists keeps its key. An account may "
            + "send from the domain and its subdomains once it is `verified`.")

    package static let showDomain = HTTPEndpoint(
        .get, "/v1/domains/{domain}", name: "showDomain", topic: "Domains",
        permission: .readAccount, isForAccounts: true, spansAccounts: true, testKeys: .allowed,
        summary: "Shows a domain, and what the DNS has now.",
        parameters: DomainPath.self, query: DomainOwnerQuery.self, answer: DomainDocument.self,
        errors: [.noSuchDomain, .noSuchAccount] + .ofReading,
        details: "The lookups count as the domain's periodic check, so they can end a rotation. "
            + "Above 60 a minute, an account gets what the last check has found.")

    package static let verifyDomain = HTTPEndpoint(
        .post, "/v1/domains/{domain}/verify", name: "verifyDomain", topic: "Domains",
        permission: .operateAccount, isForAccounts: true, spansAccounts: true, testKeys: .allowed,
        summary: "Looks up a domain's records now.",
        parameters: DomainPath.self, query: DomainOwnerQuery.self, answer: DomainDocument.self,
        errors: [.noSuchDomain, .noSuchAccount, .tooManyDomainRequests] + .ofReading,
        details: "See `verified` in the answer, and each record's `problem`.")

    package static let rotateDomain = HTTPEndpoint(
        .post, "/v1/domains/{domain}/rotate", name: "rotateDomain", topic: "Domains",
        permission: .operateAccount, isForAccounts: true, spansAccounts: true,
        testKeys: .noDomainChanges,
        summary: "Makes a new key, which signs once its record is seen.",
        parameters: DomainPath.self, query: DomainOwnerQuery.self, request: DomainKeyRequest.self,
        answer: DomainDocument.self,
        errors: [.noSuchDomain, .fromFile, .noSuchAccount, .tooManyDomainRequests] + .ofChanging,
        details: "While a new key waits for its record, a repeat makes no further key.")

    package static let removeDomain = HTTPEndpoint(
        .delete, "/v1/domains/{domain}", name: "removeDomain", topic: "Domains",
        permission: .operateAccount, isForAccounts: true, spansAccounts: true,
        testKeys: .noDomainChanges,
        summary: "Deletes a domain's keys.",
        parameters: DomainPath.self, query: DomainOwnerQuery.self, answer: DomainDocument.self,
        errors: [.noSuchDomain, .fromFile, .noSuchAccount] + .ofChanging,
        details: "The answer lists all its records as `retired`. An account's queued mail from "
            + "the domain fails. An operator needs the permission `administer`.")
}

extension ErrorCode {
    package static let noSuchDomain = Self("no_such_domain", 404, "The domain has no DKIM key.")
    package static let tooManyDomains = Self(
        "too_many_domains", 409, "The account has all the domains that it may have.")
    package static let tooManyDomainRequests = Self(
        "too_many_domain_requests", 429,
        "The account has caused too many keys or DNS lookups. See `Retry-After`.")
}

extension TestKeyAccess {
    /// Real mail depends on the domains.
    fileprivate static let noDomainChanges = refused("a test key cannot change domains")
}
