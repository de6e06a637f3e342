// UnsubscribeRoutes.swift - serves readers' unsubscribe links, on the applications' port.
//
// Never     a change on GET or HEAD, which scanners send; a redirect; a cookie.
// Standard  RFC 8058 §3.2.
// See       Docs/Guides/Suppression.md#one-click-unsubscribe.

import API
import Cluster
import Feedback
import Hummingbird
import HummingbirdCore
import Operations

private struct LinkPath: Document {
    var link = ""

    mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("link", &self.link)
    }
}

extension RouteList<OperatorService> {
    mutating func addUnsubscribe() {
        for method in [Declaration.Method.get, .head, .post] {
            let endpoint = HTTPEndpoint(
                method, MarkSettings.linkPath + "{link}", name: "\(method) unsubscribe",
                topic: "Page", permission: .page, summary: "", parameters: LinkPath.self,
                query: IgnoredQuery.self, answer: PlainText.self, errors: [])
            self.add(
                endpoint,
                responding: { call, input in
                    do {
                        return try await call.page(of: input.parameters.link).response
                    } catch is NodeError {
                        return UnsubscribePage.unavailable.response
                    }
                })
        }
    }
}

extension Call<OperatorService> {
    /// A form of RFC 8058 has one short field.
    private static let formBytesMax = 16_384

    fileprivate func page(of link: String) async throws -> UnsubscribePage {
        guard let reader = try await self.node.addressee(ofLink: link) else { return .unknown }
        guard self.endpoint.method == .post else { return .question(reader) }
        // The link is the proof. A form that a provider has encoded oddly must not lose the wish.
        _ = try await self.body(limit: Self.formBytesMax)
        return try await self.node.unsubscribe(reader) ? .done(reader) : .gone
    }
}
