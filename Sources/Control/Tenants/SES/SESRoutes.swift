// SESRoutes.swift - the operations of Amazon SES, on the applications' port.
//
// Never     in our OpenAPI description: Amazon describes them.
// See       SESDialect; Docs/Guides/SESAPI.md.

import API
package import HTTPServer
import Hummingbird
import HummingbirdCore
import NIOCore
import Primitives
import SES

extension RouteList<SESService> {
    package static var ses: Self {
        var routes = Self()
        routes.add(.post, "/", "Query", .send, testKeys: .allowed) { service, call in
            try await service.answerForm(call)
        }
        routes.addVersion2()
        return routes.speaking { .ses($0) }
    }

    private mutating func addVersion2() {
        let (entries, entry) = ("suppression/addresses", "suppression/addresses/{name}")
        self.add(
            v2: .post, "outbound-emails", "SendEmail", .send, testKeys: .allowed,
            SESService.sendEmail)
        self.add(
            v2: .post, "outbound-bulk-emails", "SendBulkEmail", .send, testKeys: .allowed,
            SESService.sendBulk)
        self.add(
            v2: .get, "account", "GetAccount", .send, testKeys: .allowed, SESService.showAccount)
        self.add(
            v2: .get, entries, "ListSuppressedDestinations", .readAccount,
            SESService.listSuppressed)
        self.add(
            v2: .put, entries, "PutSuppressedDestination", .operateAccount, SESService.putSuppressed
        )
        self.add(
            v2: .get, entry, "GetSuppressedDestination", .readAccount, SESService.showSuppressed)
        self.add(
            v2: .delete, entry, "DeleteSuppressedDestination", .operateAccount,
            SESService.deleteSuppressed)
        // Newer SDKs use the second form.
        for (method, path) in [(Declaration.Method.get, "identities"), (.post, "list-identities")] {
            self.add(
                v2: method, path, "ListEmailIdentities", .readAccount, testKeys: .allowed,
                SESService.listIdentities)
        }
        self.add(
            v2: .post, "identities", "CreateEmailIdentity", .operateAccount,
            SESService.createIdentity)
        self.add(
            v2: .get, "identities/{name}", "GetEmailIdentity", .readAccount, testKeys: .allowed,
            SESService.showIdentity)
        self.add(
            v2: .delete, "identities/{name}", "DeleteEmailIdentity", .operateAccount,
            SESService.deleteIdentity)
    }

    private mutating func add(
        v2 method: Declaration.Method, _ path: String, _ name: String, _ permission: Permission,
        testKeys: TestKeyAccess = .closed,
        _ handler: @escaping @Sendable (SESService) -> (Call) async throws -> JSON
    ) {
        self.add(method, "/v2/email/" + path, name, permission, testKeys: testKeys) {
            service, call in
            let result = try await handler(service)(call)
            return Response { _ in SESAnswer(v2: result) }
        }
    }

    private mutating func add(
        _ method: Declaration.Method, _ path: String, _ name: String, _ permission: Permission,
        testKeys: TestKeyAccess,
        _ handler: @escaping @Sendable (SESService, Call) async throws -> Response
    ) {
        func declare<Parameters: Document>(_: Parameters.Type) -> Declaration {
            HTTPEndpoint(
                method, path, name: "ses" + name, topic: "Amazon SES", permission: permission,
                isForAccounts: true, testKeys: testKeys, summary: name, parameters: Parameters.self,
                answer: Nothing.self, errors: []
            ).declaration
        }
        let declaration = path.hasSuffix("}") ? declare(NamePath.self) : declare(Nothing.self)
        self.add(declaration, handler)
    }
}

private struct NamePath: Document {
    var name = ""

    mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("name", &self.name)
    }
}

extension SESService {
    fileprivate func sendEmail(_ call: Call) async throws -> JSON {
        try await self.send(
            call,
            try Members.reading(call.members()) { members throws(SESError) in
                try SESMessage(v2: &members, limit: call.rules.messageBytes)
            })
    }

    fileprivate func answerForm(_ call: Call) async throws -> Response {
        var form = try FormReader.parameters(call.signedBody ?? ByteBuffer())
        form += try FormReader.parameters(ByteBuffer(string: call.request.uri.query ?? ""))
        guard let name = form.first(where: { $0.name == "Action" })?.value else {
            throw SESError.invalid("Action is missing")
        }
        guard let action = SESAction(rawValue: name) else {
            throw SESError.unknown(operation: name)
        }
        guard await call.caller.role?.has(action.permission) == true else {
            throw SESError(.denied, "\(name) needs a key with the role manage")
        }
        try call.claimShare(needing: action.permission)
        try call.checkTestKey(action.testKeys)
        form.removeAll { $0.name == "Action" || $0.name == "Version" }
        let result = try await self.result(call, of: action, try FormReader.tree(form))
        if action.permission != .send { try call.checkKey() }
        return Response { SESAnswer(result, of: action, requestID: $0) }
    }

    private func result(_ call: Call, of action: SESAction, _ form: JSON) async throws -> JSON {
        switch action {
        case .sendEmail:
            return try await self.send(
                call,
                try Members.reading(form) { members throws(SESError) in
                    try SESMessage(sendEmail: &members, limit: call.rules.messageBytes)
                })
        case .sendRawEmail:
            return try await self.send(
                call, try Members.reading(form, SESMessage.init(sendRawEmail:)))
        case .getSendQuota: return try await self.quota(call)
        case .getAccountSendingEnabled: return ["Enabled": .flag(!self.isPaused(call))]
        case .getSendStatistics: return try await self.sendStatistics(call)
        // An account has domains, and no single addresses.
        case .listVerifiedEmailAddresses: return ["VerifiedEmailAddresses": .list([])]
        case .listIdentities: return try await self.listIdentities(call, form: form)
        case .getIdentityVerificationAttributes:
            return try await self.verification(call, form: form)
        }
    }
}

extension Call {
    /// The dialect lets in only accounts' keys.
    var ownAccount: String {
        guard let account = self.account else { unreachable("SES has no operators") }
        return account
    }

    /// The address or domain in the path.
    var nameInPath: String { percentDecoded((self.pathParameters.first?.value ?? "")[...]) }

    /// The fields of a version 2 request: its body, or its query if it has no body.
    func members() throws -> JSON {
        if let body = self.signedBody, body.readableBytes > 0 { return try Injection.json(body) }
        return .object(
            try SignedHead(self.request).query.map {
                JSON.Member(name: $0.name, value: .text($0.value))
            })
    }
}
