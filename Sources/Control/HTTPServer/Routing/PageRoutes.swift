// PageRoutes.swift - the console's files and the port's description: no data, so no token.
//
// See       Docs/Guides/Console.md.

import API
import HTTPTypes
import Hummingbird
import HummingbirdCore
import NIOCore
import Settings
import Synchronization
import WebConsole

extension RouteList<Void> {
    package static var page: Self {
        var routes = Self()
        for file in PageFile.all {
            routes.add(
                API.pageFile(at: file.path), responding: { _, call, _ in file.response(to: call) })
        }
        return routes
    }

    package static var openAPI: Self {
        var routes = Self()
        routes.add(
            API.openAPI, streaming: { _, call, _ in ResponseBody(byteBuffer: call.port.openAPI) })
        return routes
    }

    /// For `api.listen`: the console without the operator's views.
    package static var pageForAccounts: Self {
        var routes = Self()
        for file in PageFile.all where !file.path.hasPrefix("/operator/") {
            routes.add(
                API.pageFile(at: file.path),
                responding: { _, call, _ in
                    guard call.port.rules.withLock({ $0.portPolicy.api.console }) else {
                        let error = APIError(.noSuchPath, "this port serves no console")
                        return Response(error, leader: nil)
                    }
                    return file.response(to: call)
                })
        }
        return routes
    }
}

extension PageFile {
    private static let contentPolicy =
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
        + "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
        + "frame-src 'self'; require-trusted-types-for 'script'"

    /// The empty page into which the console puts a message's HTML.
    private static let sandboxPath = "/messages/sandbox.html"
    private static let sandboxPolicy =
        "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; form-action 'none'; "
        + "frame-ancestors 'self'; sandbox allow-same-origin; img-src data:"

    fileprivate func response(to call: Call) -> Response {
        // A real relay shows strangers' mail, which must not send requests from a staff browser.
        let remote = call.rules.isDev && call.request.uri.query == "pictures" ? " http: https:" : ""
        let body = ResponseBody(byteBuffer: ByteBuffer(bytes: self.bytes))
        var response = Response(.ok, type: self.type, body)
        response.headers[.contentSecurityPolicy] =
            self.path == Self.sandboxPath ? Self.sandboxPolicy + remote : Self.contentPolicy
        response.headers[.xContentTypeOptions] = "nosniff"
        response.headers[named: "Referrer-Policy"] = "no-referrer"
        return response
    }
}
