// HealthEndpoints.swift - the endpoints for balancers and monitoring, and the description of all.

extension API {
    /// - Parameter method: GET or HEAD.
    package static func liveness(
        _ method: Declaration.Method
    ) -> HTTPEndpoint<Nothing, IgnoredQuery, Nothing, PlainText> {
        HTTPEndpoint(
            method, "/livez", name: "\(method)Liveness", topic: "Health and metrics",
            permission: .open, isForAccounts: true, summary: "Answers while the process runs.",
            query: IgnoredQuery.self, answer: PlainText.self, errors: [])
    }

    /// - Parameter method: GET or HEAD.
    package static func readiness(
        _ method: Declaration.Method
    ) -> HTTPEndpoint<Nothing, IgnoredQuery, Nothing, PlainText> {
        HTTPEndpoint(
            method, "/readyz", name: "\(method)Readiness", topic: "Health and metrics",
            permission: .open, isForAccounts: true, summary: "Tells whether the node takes mail.",
            query: IgnoredQuery.self, answer: PlainText.self, statuses: [200, 503], errors: [],
            details: """
                If it does not, the answer is 503 with \
                [a reason](HealthChecks.md), in plain text.
                """)
    }

    package static let metrics = HTTPEndpoint(
        .get, "/metrics", name: "getMetrics", topic: "Health and metrics", permission: .metrics,
        summary: "Returns the [metrics](Metrics.md), for Prometheus.", query: IgnoredQuery.self,
        answer: MetricsContent.self, errors: [])

    package static let openAPI = HTTPEndpoint(
        .get, "/v1/openapi.json", name: "getOpenAPI", topic: "Description", permission: .open,
        isForAccounts: true,
        summary: "Describes the endpoints of this port, in OpenAPI 3.1.",
        answer: OpenAPIContent.self, errors: [],
        details: """
            Use it to [generate a client](../Guides/Sending.md#generate-a-client). It omits only \
            web pages and the SES API. If a member accepts several forms, it describes the first \
            form. Each operation states its permission in `x-permission`, and each error response \
            lists its codes in `x-errors`. On the port for applications, `x-platforms-only` marks \
            the operations that need a platform's key.
            """)

    /// One file of the console.
    package static func pageFile(
        at path: String
    ) -> HTTPEndpoint<Nothing, IgnoredQuery, Nothing, PlainText> {
        HTTPEndpoint(
            .get, path, name: "page \(path)", topic: "Page", permission: .page, summary: "",
            query: IgnoredQuery.self, answer: PlainText.self, errors: [])
    }
}

package enum MetricsContent: Content {
    package static var forms: [ContentForm] {
        [ContentForm("text/plain; version=0.0.4; charset=utf-8")]
    }
}

package enum OpenAPIContent: Content {
    package static var forms: [ContentForm] { [.json(Schema(.anything))] }
}
