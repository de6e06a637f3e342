// SESRoutes.swift - the operations of Amazon SES, on the applications' port.
//
// Never     in our OpenAPI description: Amazon describes them.
// See       SESDialect; Docs/Guides/SESAPI.md.

import API
import Hummingbird
import HummingbirdCore
import MailQueue
import NIOCore
import Operations
import Primitives
import SES

extension RouteList<OperatorService> {
    mutating func addSES() {
        self.add(in: .ses(SigningKeyCache())) { routes in
            routes.add(.post, "/", "Query", .send) { try await $0.answerForm() }
            routes.addVersion2()
        }
    }

    private mutating func addVersion2() {
        let (entries, entry) = ("suppression/addresses", "suppression/addresses/{name}")
        self.add(v2: .post, "outbound-emails", "SendEmail", .send) { call in
            try await call.send(
                try Members.reading(call.members()) { members throws(SESError) in
                    try SESMessage(v2: &members, limit: call.rules.messageBytes)
                })
        }
        self.add(v2: .get, "account", "GetAccount", .send) { try await $0.showAccount() }
        self.add(v2: .get, entries, "ListSuppressedDestinations", .readAccount) {
            try await $0.listSuppressed()
        }
        self.add(v2: .put, entries, "PutSuppressedDestination", .operateAccount) {
            try await $0.putSuppressed()
        }
        self.add(v2: .get, entry, "GetSuppressedDestination", .readAccount) {
            try await $0.showSuppressed()
        }
        self.add(v2: .delete, entry, "DeleteSuppressedDestination", .operateAccount) {
            try await $0.deleteSuppressed()
        }
        // Newer SDKs use the second form.
        for (method, path) in [(Declaration.Method.get, "identities"), (.post, "list-identities")] {
            self.add(v2: method, path, "ListEmailIdentities", .readAccount) {
                $0.changedNothing()
                return try await $0.listIdentities()
            }
        }
        self.add(v2: .post, "identities", "CreateEmailIdentity", .operateAccount) {
            try await $0.createIdentity()
        }
        self.add(v2: .get, "identities/{name}", "GetEmailIdentity", .readAccount) {
            try await $0.showIdentity()
        }
        self.add(v2: .delete, "identities/{name}", "DeleteEmailIdentity", .operateAccount) {
            try await $0.deleteIdentity()
        }
    }

    private mutating func add(
        v2 method: Declaration.Method, _ path: String, _ name: String, _ permission: Permission,
        _ handler: @escaping @Sendable (Call<OperatorService>) async throws -> JSON
    ) {
        self.add(method, "/v2/email/" + path, name, permission) { call in
            guard permission != .operateAccount || call.caller.key?.isTest != true else {
                throw SESError(.denied, "a test key changes nothing")
            }
            let result = try await handler(call)
            return Response { _ in SESAnswer(v2: result) }
        }
    }

    private mutating func add(
        _ method: Declaration.Method, _ path: String, _ name: String, _ permission: Permission,
        _ handler: @escaping @Sendable (Call<OperatorService>) async throws -> Response
    ) {
        func declare<Parameters: Document>(_: Parameters.Type) -> Declaration {
            HTTPEndpoint(
                method, path, name: "ses" + name, topic: "Amazon SES", permission: permission,
                isForAccounts: true, summary: name, parameters: Parameters.self,
                answer: Nothing.self, errors: []
            ).declaration
        }
        let declaration = path.hasSuffix("}") ? declare(NamePath.self) : declare(Nothing.self)
        self.routes.append(Route(declaration: declaration, respond: handler))
    }
}

private struct NamePath: Document {
    var name = ""

    mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("name", &self.name)
    }
}

extension Call<OperatorService> {
    /// The dialect lets in only accounts' keys.
    var ownAccount: String {
        guard let account = self.account else { unreachable("SES has no operators") }
        return account
    }

    /// The address or domain in the path.
    var nameInPath: String { percentDecoded((self.pathParameters.first?.value ?? "")[...]) }

    /// Of version 2: the body, or without one the query.
    func members() throws -> JSON {
        if let body = self.signedBody, body.readableBytes > 0 { return try Injection.json(body) }
        return .object(
            try SignedHead(self.request).query.map {
                JSON.Member(name: $0.name, value: .text($0.value))
            })
    }

    fileprivate func answerForm() async throws -> Response {
        var form = try FormReader.parameters(self.signedBody ?? ByteBuffer())
        form += try FormReader.parameters(ByteBuffer(string: self.request.uri.query ?? ""))
        guard let name = form.first(where: { $0.name == "Action" })?.value else {
            throw SESError.invalid("Action is missing")
        }
        guard let action = SESAction(rawValue: name) else {
            throw SESError.unknown(operation: name)
        }
        guard await self.caller.role?.has(action.permission) == true else {
            throw SESError(.denied, "\(name) needs a key with the role manage")
        }
        try self.claimShare(needing: action.permission)
        form.removeAll { $0.name == "Action" || $0.name == "Version" }
        let result = try await self.result(of: action, try FormReader.tree(form))
        if action.permission != .send { try self.checkKey() }
        return Response { SESAnswer(result, of: action, requestID: $0) }
    }

    private func result(of action: SESAction, _ form: JSON) async throws -> JSON {
        switch action {
        case .sendEmail:
            return try await self.send(
                try Members.reading(form) { members throws(SESError) in
                    try SESMessage(sendEmail: &members, limit: self.rules.messageBytes)
                })
        case .sendRawEmail:
            return try await self.send(try Members.reading(form, SESMessage.init(sendRawEmail:)))
        case .getSendQuota: return try await self.quota()
        case .getAccountSendingEnabled: return ["Enabled": .flag(!self.isPaused)]
        case .getSendStatistics: return try await self.sendStatistics()
        // An account has domains, and no single addresses.
        case .listVerifiedEmailAddresses: return ["VerifiedEmailAddresses": .list([])]
        case .listIdentities: return try await self.listIdentities(form: form)
        case .getIdentityVerificationAttributes: return try await self.verification(form: form)
        }
    }
}
