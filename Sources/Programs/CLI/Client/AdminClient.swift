// AdminClient.swift - one request to a node's admin interface, and its answer.
//
// Takes     a declared endpoint, and values of its types; the token from a file.
// Gives     the declared answer, or a failure with the right exit code.
// Limits    connect 5 s, silence 60 s, 1 GiB of an answer that is kept in memory. A change may take
//           longer, because the node reports its progress meanwhile (ProgressReader).

package import API
package import CommandIO
import NIOCore
import NIOPosix
package import Networking
import OpenSSL
package import Primitives
import Settings

/// Where a node's admin interface is.
struct ServerURL: Equatable {
    var isSecure: Bool
    var host: String
    var port: Int

}

extension ServerURL {

    /// "http://127.0.0.1:8680", "https://[::1]"; nil: not one. Without a port 8680.
    init?(_ text: String) {
        var rest = text[...]
        self.isSecure = rest.hasPrefix("https://")
        guard self.isSecure || rest.hasPrefix("http://") else { return nil }
        rest = rest.dropFirst(self.isSecure ? 8 : 7)
        if rest.hasSuffix("/") { rest = rest.dropLast() }
        var host = rest
        self.port = 8680
        if let colon = rest.lastIndex(of: ":"), !rest[colon...].contains("]") {
            guard let port = Int(rest[rest.index(after: colon)...]), (1...65_535).contains(port)
            else { return nil }
            self.port = port
            host = rest[..<colon]
        }
        if host.hasPrefix("[") && host.hasSuffix("]") { host = host.dropFirst().dropLast() }
        guard !host.isEmpty, !host.contains("/"), !host.contains("@") else { return nil }
        self.host = String(host)
    }

    init(argument text: String) throws(CommandFailure) {
        guard let url = ServerURL(text) else {
            throw CommandFailure(
                .usage, "\(text) is not a URL; write it like https://10.0.0.1:8680")
        }
        self = url
    }

    var text: String { "\(self.isSecure ? "https" : "http")://\(self.authority)" }

    var isLoopback: Bool { self.host == "localhost" || IPAddress(self.host)?.isLoopback == true }

    /// As in the header field Host.
    var authority: String { Endpoint(host: self.host, port: self.port).description }
}

/// What a node has answered.
package struct Answer<Value: Document> {
    /// The raw response, for scripts: a later release may send members that `value` lacks.
    var json: JSON
    package var value: Value

    package init(_ json: JSON) {
        self.json = json
        self.value = Value(reading: json)
    }
}

/// A blocking client; one connection for each request.
package struct AdminClient {
    private static let answerBytesMax = 1 << 30

    package typealias Sink = HTTPClient.Sink

    var url: ServerURL
    var token: String?
    /// The account for which a platform acts.
    var account: String?
    /// For https; nil: what the system trusts.
    var authority: String?
    /// For https: the hash of the only public key to trust, whatever its certificate says.
    var certificate: Digest256?
    /// Set for this machine's node.
    package var local: LocalRoute?
    /// What to do if the node refuses the token.
    var keyAdvice = "use posthouse login URL, or give a key or the admin token with --token-file"
    /// What to do if no node answers, where the usual advice would mislead.
    var advice: String?
    /// Set if the user has named no node, and any will do.
    var login: LoginNodes?
    package var silenceMax = Duration.seconds(60)
    /// Set for a call that counts its work, and that an `Interrupt` stops.
    var work: CountedWork?

    package func call<Query, Value: Document>(
        _ endpoint: HTTPEndpoint<Nothing, Query, Nothing, Value>, query: Query = Query()
    ) throws(CommandFailure) -> Answer<Value> {
        try self.call(endpoint, Nothing(), query: query)
    }

    package func call<Query, Body: Document, Value: Document>(
        _ endpoint: HTTPEndpoint<Nothing, Query, Body, Value>, query: Query = Query(), body: Body
    ) throws(CommandFailure) -> Answer<Value> {
        try self.call(endpoint, Nothing(), query: query, body: body)
    }

    /// - Parameter parameters: those in the path.
    package func call<Parameters, Query, Body: Document, Value: Document>(
        _ endpoint: HTTPEndpoint<Parameters, Query, Body, Value>, _ parameters: Parameters,
        query: Query = Query(), body: Body = Body()
    ) throws(CommandFailure) -> Answer<Value> {
        let content = Body.forms.isEmpty ? [] : body.json.bytes
        return try self.answer(self.bytes(endpoint, parameters, query: query, body: content))
    }

    /// For an endpoint whose request is no document.
    func upload<Query, Body, Value: Document>(
        _ endpoint: HTTPEndpoint<Nothing, Query, Body, Value>, _ body: [UInt8]
    ) throws(CommandFailure) -> Answer<Value> {
        try self.answer(self.bytes(endpoint, Nothing(), body: body))
    }

    /// For an endpoint whose answer is no document.
    ///
    /// - Parameter sink: gets the answer instead, as it arrives. It may block.
    package func bytes<Parameters, Query, Body, Value>(
        _ endpoint: HTTPEndpoint<Parameters, Query, Body, Value>, _ parameters: Parameters,
        query: Query = Query(), body: [UInt8] = [], sink: Sink? = nil
    ) throws(CommandFailure) -> [UInt8] {
        try self.response(endpoint, parameters, query: query, body: body, sink: sink).body
    }

    func response<Parameters, Query, Body, Value>(
        _ endpoint: HTTPEndpoint<Parameters, Query, Body, Value>, _ parameters: Parameters,
        query: Query, body: [UInt8] = [], sink: Sink? = nil, accepting mediaType: String? = nil
    ) throws(CommandFailure) -> HTTPClient.Response {
        let declaration = endpoint.declaration
        var request = HTTPClient.Request(
            declaration.method.rawValue, endpoint.target(parameters, query),
            bytesMax: Self.answerBytesMax)
        request.body = body
        request.sink = sink
        if let mediaType { request.headers.append(("Accept", mediaType)) }
        if let form = Body.forms.first { request.headers.append(("Content-Type", form.mediaType)) }
        let response =
            declaration.reportsProgress && sink == nil
            ? try self.sendWithProgress(request) : try self.send(request)
        guard response.status == declaration.statuses[0] else {
            throw self.addingRelease(to: self.failure(response), response)
        }
        try self.checkRelease(in: response, hasHadEffect: declaration.method != .get || sink != nil)
        return response
    }

    func answer<Value: Document>(_ bytes: [UInt8]) throws(CommandFailure) -> Answer<Value> {
        do {
            return Answer(try JSON.parse(bytes))
        } catch {
            throw CommandFailure(
                .internalFault, "\(self.url.authority) answered with something that is not JSON")
        }
    }

    private func sendWithProgress(
        _ request: HTTPClient.Request
    ) throws(CommandFailure) -> HTTPClient.Response {
        let reader = ProgressReader(Terminal.current, self.work)
        defer { reader.clear() }
        var request = request
        reader.attach(to: &request)
        do throws(CommandFailure) {
            return try reader.result(of: try self.send(request))
        } catch {
            throw reader.explain(error)
        }
    }

    func send(_ request: HTTPClient.Request) throws(CommandFailure) -> HTTPClient.Response {
        var (client, socket) = (self, AdminSocket?.none)
        if let local, local.socket.isOpen {
            client.url = ServerURL(isSecure: false, host: "localhost", port: 80)
            (client.token, socket) = (local.token, local.socket)
        } else if let failure = self.local?.failure {
            throw failure
        }
        do {
            return try client.exchange(request, through: socket)
        } catch {
            if Self.mayRepeat(request, after: error),
                let answer = try self.askOthers(request, after: error)
            {
                return answer
            }
            throw client.failure(error, at: socket?.path)
        }
    }

    /// Nil if no other node of the login answers.
    private func askOthers(
        _ request: HTTPClient.Request, after cause: any Error
    ) throws(CommandFailure) -> HTTPClient.Response? {
        guard let login else { return nil }
        var reason = "\(self.url.authority) does not answer"
        if let failure = cause as? HTTPFailure, case .tls(let fault) = failure.kind,
            fault.label == "certificate_untrusted"
        {
            reason =
                "\(self.url.authority) has a certificate that this login does not trust (if it "
                + "is new, run posthouse login \(self.url.text) again)"
        }
        for (name, url) in try login.others() {
            var other = self
            other.url = url
            do {
                let answer = try other.exchange(request)
                login.tellOnce("\(reason); asked \(Human.safe(name))")
                return answer
            } catch {
                guard Self.mayRepeat(request, after: error) else { throw other.failure(error) }
            }
        }
        return nil
    }

    /// Only if the request cannot have had an effect.
    private static func mayRepeat(_ request: HTTPClient.Request, after error: any Error) -> Bool {
        guard let failure = error as? HTTPFailure else { return false }
        if case .unreachable = failure.kind { return true }
        let hasOnlyProgress = request.sinkType != nil && failure.kind != .cutShort
        return request.method == "GET" && (request.sink == nil || hasOnlyProgress)
    }

    /// Throws what `failure` explains.
    func exchange(
        _ request: HTTPClient.Request, through socket: AdminSocket? = nil
    ) throws -> HTTPClient.Response {
        var request = request
        if let token { request.headers.append(("Authorization", "Bearer \(token)")) }
        if let account { request.headers.append((API.accountField, percentEncoded(account))) }
        let client = HTTPClient(
            host: self.url.host, port: self.url.port, timeout: .silence(self.silenceMax),
            security: self.url.isSecure ? try self.security() : nil)
        // A loop of its own, since a sink may block it.
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { group.shutdownGracefully { _ in } }
        guard let socket else { return try client.send(request, on: group.next()).wait() }
        defer { withExtendedLifetime(socket) {} }
        return try client.send(request, toPath: socket.address, on: group.next()).wait()
    }

    /// A single node's self-signed certificate identifies that node at any of its addresses. So its
    /// key is pinned. The pin fails if the port stops presenting that certificate, as after `init`.
    private var selfSignedKey: Digest256? {
        // The TLS context reports a file that cannot be read.
        guard let authority = self.authority, let info = try? CertificateInfo(file: authority),
            info.commonName == CertificateAuthority.selfSignedName
        else { return nil }
        // Every certificate of a bundle is trusted, so a bundle gives no pin.
        let text: String = (try? SetupFiles.read(authority)) ?? ""
        guard text.ranges(of: "BEGIN CERTIFICATE").count <= 1 else { return nil }
        return info.keyFingerprint
    }

    private func security() throws(CommandFailure) -> HTTPClient.Security {
        // DANE-EE, public key, SHA-256. A node renews its certificate, and keeps the key.
        let pin = (self.certificate ?? self.selfSignedKey).flatMap {
            TLSARecord([3, 1, 1] + $0.bytes)
        }
        let trust: TLSClientContext.Trust =
            pin == nil ? self.authority.map { .authority($0) } ?? .system : .dane
        let host = pin == nil ? self.url.host : SharedCertificates.pinnedName
        do throws(OpenSSLError) {
            let context = try TLSClientContext(trust: trust)
            return { try context.makeConnection(serverName: host, records: pin.map { [$0] } ?? []) }
        } catch {
            throw CommandFailure(.configuration, "\(error.detail); \(error.remedy)")
        }
    }

    /// What an error of the node means.
    private func failure(_ answer: HTTPClient.Response) -> CommandFailure {
        let fault = ErrorDocument(reading: Self.json(in: answer))
        let reason = fault.reason ?? "status \(answer.status)"
        let status: ExitStatus =
            switch answer.status {
            case 400, 413: .badData
            case 401, 403: .notPermitted
            case 404: .noSuchThing
            case 409 where fault.error == ErrorCode.fromFile.name: .notPermitted
            case 409 where fault.error == ErrorCode.restoresAccess.name: .notPermitted
            case 409 where fault.error == ErrorCode.noAuthority.name: .configuration
            case 409 where fault.error == ErrorCode.listNeedsChoice.name: .usage
            case 409 where fault.error == ErrorCode.accessNeedsChoice.name: .usage
            case 409 where fault.error == ErrorCode.accountExists.name: .badData
            case 409 where fault.error == ErrorCode.webhookExists.name: .badData
            case 409: .tryAgain
            case 422 where fault.error == ErrorCode.badSettings.name: .configuration
            case 503 where fault.error == ErrorCode.noQuorum.name: .noQuorum
            case 503: .tryAgain
            case _: .internalFault
            }
        let hint = answer.status == 401 ? "; \(self.keyAdvice)" : ""
        let isBrief = [ErrorCode.catchingUp.name, ErrorCode.timedOut.name].contains(fault.error)
        return CommandFailure(status, reason + hint, isBrief: isBrief)
    }
}
