// UnsubscribePage.swift - the pages that a reader sees behind an unsubscribe link.
//
// Never     an address, a script, or anything that is loaded from elsewhere.

import Feedback
import HTTPServer
import HTTPTypes
import Hummingbird
import HummingbirdCore
import SMTP

enum UnsubscribePage {
    case question(Addressee)
    case done(Addressee)
    case unknown
    /// Its account has been deleted.
    case gone
    case unavailable

    private static let style = """
        :root{color-scheme:light dark}\
        body{font:1.125rem/1.5 system-ui,sans-serif;max-width:32rem;margin:15vh auto;\
        padding:0 1.5rem;overflow-wrap:anywhere}\
        h1{font-size:1.6rem;line-height:1.25}\
        button{font:inherit;padding:.6rem 1.5rem;cursor:pointer}
        """
    /// Without an action, it posts to the link as the reader's browser knows it.
    private static let form = """
        <form method="post"><input type="hidden" name="List-Unsubscribe" value="One-Click">\
        <button>Unsubscribe</button></form>
        """

    /// `text` is HTML.
    private var parts: (status: HTTPResponse.Status, title: String, text: String) {
        switch self {
        case .question(let reader):
            (.ok, "Unsubscribe?", "<p>You will get no more mail of \(Self.list(reader)).</p>")
        case .done(let reader):
            (.ok, "You are unsubscribed", "<p>You get no more mail of \(Self.list(reader)).</p>")
        case .unknown:
            (.notFound, "This link is not valid", "<p>Please check that it is complete.</p>")
        case .gone:
            (.gone, "This link is no longer valid", "<p>Please use that of a newer message.</p>")
        case .unavailable:
            (.serviceUnavailable, "Please try again", "<p>The service is not available now.</p>")
        }
    }

    var response: Response {
        let (status, title, text) = self.parts
        let hasForm =
            switch self {
            case .question, .unavailable: true
            case .done, .unknown, .gone: false
            }
        let html = """
            <!doctype html>
            <html lang="en"><head><meta charset="utf-8">
            <meta name="viewport" content="width=device-width,initial-scale=1">
            <title>\(title)</title><style>\(Self.style)</style></head>
            <body><main><h1>\(title)</h1>\(text)\(hasForm ? Self.form : "")</main></body></html>

            """
        var response = Response(status, type: "text/html; charset=utf-8", ResponseBody(text: html))
        response.headers[.contentSecurityPolicy] =
            "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; form-action 'self'; "
            + "frame-ancestors 'none'"
        response.headers[.xContentTypeOptions] = "nosniff"
        response.headers[named: "Referrer-Policy"] = "no-referrer"
        response.headers[named: "X-Robots-Tag"] = "noindex"
        if status == .serviceUnavailable { response.headers[.retryAfter] = "1" }
        return response
    }

    private static func list(_ reader: Addressee) -> String {
        let domain = String(Recipient(address: reader.sender).domain)
        return "the list <strong>\(Self.escaped(reader.list))</strong>"
            + (domain.isEmpty ? "" : " from \(Self.escaped(domain))")
    }

    private static func escaped(_ text: String) -> String {
        text.unicodeScalars.map {
            "<>&\"'".unicodeScalars.contains($0) ? "&#\($0.value);" : "\($0)"
        }
        .joined()
    }
}
