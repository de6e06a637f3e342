// DevAccess.swift - decides what a request without an API key may do in `posthouse dev`.
//
// A mail catcher must work without credentials, but two kinds of stranger can reach it.
//
// Other machines can connect if the port is not on loopback. They may only send, read and delete
// mail. For example, a neighbour on the network cannot create a webhook that makes the node post
// to services on the developer's machine. A browser that uses a container's published port looks
// like such a neighbour, so the console's inbox needs no other rights.
//
// Any web page can make the developer's browser send requests. Three checks refuse them:
//
// 1. `Host` must be a known name, so that a page cannot point its own name at this port.
// 2. `Origin` and `Sec-Fetch-Site`, if present, must show that the request is from our own page.
// 3. Over plain HTTP to a host other than loopback, a browser sends neither field with a simple
//    GET. The page cannot read the response, but it could time `?text=code+4&wait=1s` and guess the
//    mail's text. A browser's request with a query therefore needs a field that a foreign page
//    cannot add without a CORS preflight, which this port never grants.

import API
import HTTPTypes
import Hummingbird
import HummingbirdCore
import Primitives
import Settings

extension Authentication {
    func developer(
        _ request: Request, _ caller: Caller, of account: String?
    ) throws(APIError) -> Caller.Credential {
        try self.refuseForeignHost(request)
        guard !request.mayBeFromForeignPage else {
            throw APIError(.forbidden, "in a browser, only the console may use posthouse dev")
        }
        let isRemote = caller.address?.isLoopback != true || request.showsProxy
        let isAboutMail = self.permission == .send || self.path.hasPrefix("/v1/messages")
        guard !isRemote || isAboutMail || self.permission == .identify else {
            throw APIError(
                .forbidden,
                "from another machine or container, a request without an API key can only send, "
                    + "read and delete mail under /v1/messages; run posthouse key create where "
                    + "posthouse dev runs")
        }
        guard self.node.keeps(account: Settings.devAccount) else {
            throw APIError(.busy, "the node is starting; try again")
        }
        return .developer(account: account, isRemote: isRemote)
    }
}

extension Request {
    fileprivate var mayBeFromForeignPage: Bool {
        if self.isFromOtherSite { return true }
        if let origin = self.headers[.origin] {
            // A reverse proxy in front of the port may add TLS.
            let host = self.head.authority ?? ""
            return origin != "http://\(host)" && origin != "https://\(host)"
        }
        // Test tools often use a browser's User-Agent, but without Accept-Language.
        let isBrowser =
            self.headers[.userAgent]?.hasPrefix("Mozilla/") == true
            && self.headers[.acceptLanguage] != nil
        let proof = self.headers[named: "Sec-Fetch-Site"] ?? self.headers[named: "Posthouse-Client"]
        return isBrowser && proof == nil && self.uri.query != nil
    }
}

extension Call {
    /// The port's URL as this client sees it. A published port may differ from the node's port.
    package var clientURL: String {
        let scheme = self.headers[named: "X-Forwarded-Proto"] == "https" ? "https" : "http"
        return "\(scheme)://\(self.request.head.authority ?? "localhost")"
    }
}
