// PostClient.swift - reaches the URL of a route, for a delivery or for `check route`.
//
// Never     follows a redirect, or checks an address: the operator has chosen the URL.
// Standard  RFC 7617 (Basic authentication).

import NIOCore
import Networking
import NodeAPI
import OpenSSL
import Primitives
import Settings

struct PostClient: Sendable {
    enum Limit {
        /// For a whole request. A large body gets more time.
        static let time = Duration.seconds(120)
        static let bytesPerExtraSecond = 100_000
        static let trialTime = Duration.seconds(10)
    }

    let route: Settings.Route
    let url: WebURL
    /// Only its constants are used.
    let owner: DeliveryLoop

    func post(_ upload: HTTPClient.Upload, headers: [(String, String)]) async throws(HTTPFailure)
        -> HTTPClient.Response
    {
        var request = HTTPClient.Request("POST", self.url.path, bytesMax: nil)
        request.headers = headers
        request.upload = upload
        let stated = self.route.user.isEmpty ? nil : "\(self.route.user):\(self.route.password)"
        if let login = stated ?? self.url.basicAuth {
            request.headers.append(("Authorization", "Basic " + Base64.text(Array(login.utf8))))
        }
        let extra = Duration.seconds(upload.byteCount / Limit.bytesPerExtraSecond)
        return try await self.send(request, within: Limit.time + extra)
    }

    /// Connects and verifies the certificate. An application could take any request for mail.
    func trial() async -> HostReport {
        var report = HostReport(via: self.route.viaText)
        var request = HTTPClient.Request("POST", self.url.path, bytesMax: nil)
        request.wantsStop = { true }
        do {
            _ = try await self.send(request, within: Limit.trialTime)
            report.result = "the server has answered before any request"
        } catch {
            report.works = error.kind == .withdrawn
            report.result =
                report.works
                ? "the application accepts connections; only a message can test the path and login"
                : "the application cannot be reached: \(error.reason)"
        }
        return report
    }

    private func send(_ request: HTTPClient.Request, within time: Duration)
        async throws(HTTPFailure) -> HTTPClient.Response
    {
        let server = self.url.server
        let client = HTTPClient(
            host: server.host, port: server.port, time: time, tls: try self.tls(),
            minimum: self.route.minimumTLS == .tls13 ? .tls13 : nil)
        let owner = self.owner
        let forget: @Sendable () -> Void = { owner.names.forgetHost(server.host) }
        let paths = try await WebPath.all(
            to: server.host, isSecure: self.url.isSecure, forget: forget
        ) { answer in
            owner.loop.execute { owner.names.host(server.writtenHost, true, owner.loop, answer) }
        }
        return try await client.send(request, by: paths, on: owner.loop)
    }

    private func tls() throws(HTTPFailure) -> TLSClientContext? {
        guard self.url.isSecure else {
            guard self.route.requiresTLS else { return nil }
            if let (what, remedy) = self.route.faultOfPlainLogin {
                throw HTTPFailure("\(what); \(remedy)")
            }
            throw HTTPFailure("this mail requires TLS, but the route's URL begins with http://")
        }
        do {
            return try self.owner.trust.verifying(by: self.route.ca, log: self.owner.log)
        } catch {
            throw HTTPFailure(error.detail)
        }
    }
}
