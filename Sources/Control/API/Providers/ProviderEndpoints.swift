// ProviderEndpoints.swift - endpoints that list providers, explain waits, and end pauses.

extension API {
    package static let listProviders = HTTPEndpoint(
        .get, "/v1/sites", name: "listSites", topic: "Sites", permission: .readCluster,
        summary: "Lists the providers that get mail, with their rates and limits.",
        answer: SitesDocument.self, errors: .ofReading,
        details:
            "A provider is listed if mail waits for it, if it had mail in the last hour, or if it "
            + "stops an address. An answer is 2 seconds old at most; with a very large queue, 20.")

    package static let why = HTTPEndpoint(
        .get, "/v1/why", name: "explainSite", topic: "Sites", permission: .readCluster,
        summary: "Explains why mail to a domain or provider waits.", query: WhyRequest.self,
        answer: WhyDocument.self, errors: [.noSuchProvider] + .ofReading,
        details: "The answer has the data of [`posthouse "
            + "why`](../Guides/Troubleshooting.md#why-is-mail-slow-or-stuck).")

    package static let resumeProvider = HTTPEndpoint(
        .post, "/v1/sites/resume", name: "resumeSite", topic: "Sites", permission: .operateCluster,
        summary: "Ends a provider's pauses and alerts, and resets its lowered limits.",
        request: ResumeRequest.self, answer: ResumeDocument.self,
        errors: [.noSuchProvider] + .ofChanging)
}
