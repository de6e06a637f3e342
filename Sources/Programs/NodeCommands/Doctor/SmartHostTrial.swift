// SmartHostTrial.swift - what `setup` and `doctor` ask a smart host, and what its answer means.
//
// Why       Google and Microsoft greet every client. Only MAIL and RCPT show whether they relay.
// Order     the first trial has a sender such as the clients use. If the host refuses it, a second
//           trial with the login shows whether the host allows only certain senders.

import API
import NodeAPI
import Primitives
import Settings

extension ImaginaryMessage {
    /// Asks the route of this message whether it would relay the message. No message is sent.
    var request: RouteCheckRequest {
        var request = RouteCheckRequest()
        request.to = Self.recipientDomain
        request.from = self.route?.isByDomain == true ? self.clientSender : self.sender
        // Relay permission shows only with a recipient outside the sender's own domains. Mock
        // domains do not serve, since many hosts refuse a domain that takes no mail.
        request.recipient = "postmaster@gmail.com"
        return request
    }

    /// The sender that the host is most likely to allow.
    var login: String {
        self.route.flatMap { $0.user.contains("@") ? $0.user : nil } ?? self.sender
    }
}

extension RouteCheckDocument.Host {
    var refusesEnvelope: Bool { self.refused == "sender" || self.refused == "recipient" }

    /// - Parameter route: nil for the MX hosts.
    func advice(on route: Settings.Route?) -> Advice {
        let advice = Advice(self.result, isRoute: self.via != "mx")
        if advice == .retiredLogin { return advice }
        if self.refusesEnvelope { return advice == .sender ? .sender : .relay }
        if self.via.hasPrefix("maildir:") { return .folder }
        if self.via.hasPrefix("http") { return .application }
        guard self.refused == "login", advice != .tokenEndpoint else { return advice }
        return route?.oauth.tokenURL == nil ? .login : .token
    }

    /// Adds what a well-known provider requires to the general advice.
    func repair(of route: Settings.Route?, _ domain: String) -> String {
        let advice = self.advice(on: route)
        guard let route, route.viaText == self.via, route.isByDomain, route.domains == ["*"] else {
            return advice.repair
        }
        let provider = SmartHostPreset(host: route.via.host)
        let setup =
            "posthouse setup \(domain) --via \(shellWord(self.via)) --user "
            + (route.user.isEmpty ? "USER" : shellWord(route.user))
        let oauth =
            "\(setup) --tenant TENANT_ID --client-id APPLICATION_ID --client-secret-file FILE"
        return switch (advice, provider) {
        case (.login, .microsoft365), (.retiredLogin, .microsoft365):
            "Microsoft has turned passwords off by default, so use OAuth: \(oauth)"
        case (.token, .microsoft365):
            "check the application's permissions, or \(advice.repair): \(oauth)"
        case (.relay, let provider?):
            "\(provider.step(hasUser: !route.user.isEmpty)) Then run posthouse doctor"
        case (.login, _), (.relay, _): "\(advice.repair): \(setup) --password-file FILE"
        case (.connection, _), (.unknownHost, _):
            "\(advice.repair): posthouse setup \(domain) --via smtp://HOST:587"
        case _: advice.repair
        }
    }
}
