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
    private static func form(_ texts: UnsubscribeTexts) -> String {
        """
        <form method="post"><input type="hidden" name="List-Unsubscribe" value="One-Click">\
        <button>\(texts.button)</button></form>
        """
    }

    /// `text` is HTML.
    private func parts(
        _ texts: UnsubscribeTexts
    ) -> (status: HTTPResponse.Status, title: String, text: String) {
        switch self {
        case .question(let reader): (.ok, texts.question, Self.list(reader) + texts.effect)
        case .done(let reader): (.ok, texts.done, Self.list(reader) + texts.effect)
        case .unknown: (.notFound, texts.unknown.title, texts.unknown.advice)
        case .gone: (.gone, texts.gone.title, texts.gone.advice)
        case .unavailable: (.serviceUnavailable, texts.unavailable.title, texts.unavailable.advice)
        }
    }

    func response(to call: Call) -> Response {
        let texts = UnsubscribeTexts.best(for: call.headers[.acceptLanguage] ?? "")
        let (status, title, text) = self.parts(texts)
        let hasForm =
            switch self {
            case .question, .unavailable: true
            case .done, .unknown, .gone: false
            }
        let html = """
            <!doctype html>
            <html lang="\(texts.language)" dir="\(texts.direction)"><head><meta charset="utf-8">
            <meta name="viewport" content="width=device-width,initial-scale=1">
            <title>\(title)</title><style>\(Self.style)</style></head>
            <body><main><h1>\(title)</h1><p>\(text)</p>
            \(hasForm ? Self.form(texts) : "")</main></body></html>

            """
        var response = Response(status, type: "text/html; charset=utf-8", ResponseBody(text: html))
        response.headers[.contentSecurityPolicy] =
            "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; form-action 'self'; "
            + "frame-ancestors 'none'"
        response.headers[.contentLanguage] = texts.language
        response.headers[.vary] = "Accept-Language"
        response.headers[.xContentTypeOptions] = "nosniff"
        response.headers[named: "Referrer-Policy"] = "no-referrer"
        response.headers[named: "X-Robots-Tag"] = "noindex"
        if status == .serviceUnavailable { response.headers[.retryAfter] = "1" }
        return response
    }

    private static func list(_ reader: Addressee) -> String {
        let domain = String(Recipient(address: reader.sender).domain)
        return "<bdi><strong>\(Self.escaped(reader.list))</strong>"
            + (domain.isEmpty ? "" : " · \(Self.escaped(domain))") + "</bdi><br>"
    }

    private static func escaped(_ text: String) -> String {
        text.unicodeScalars.map {
            "<>&\"'".unicodeScalars.contains($0) ? "&#\($0.value);" : "\($0)"
        }
        .joined()
    }
}
