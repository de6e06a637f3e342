// RouteAdvice.swift - the trial of a smart host up to RCPT, and what to do about its refusal.
//
// Why       Google and Microsoft greet every client. Only MAIL and RCPT show whether they relay.
// See       Checkup and SetupPlan, which run the trial.

import API
import Settings

enum RouteAdvice {
    /// Relay permission shows only with a recipient outside the sender's own domains. Mock
    /// domains do not serve, since many hosts refuse a domain that takes no mail.
    private static let outsider = "postmaster@gmail.com"

    /// Asks the route of this message whether it would relay the message. No message is sent.
    static func request(for message: ImaginaryMessage) -> RouteCheckRequest {
        var request = RouteCheckRequest()
        request.to = ImaginaryMessage.recipientDomain
        request.from = message.sender
        request.recipient = Self.outsider
        return request
    }

    /// - Parameter domain: the sending domain, for the proposed command.
    static func remedy(
        for host: RouteCheckDocument.Host, of route: Settings.Route, _ domain: String
    )
        -> String
    {
        let provider = SmartHostPreset(host: route.via.host)
        let setup = "posthouse setup \(domain)"
        let hasPassword = !route.user.isEmpty && route.oauth.tokenURL == nil
        switch host.refused {
        case "login" where provider == .microsoft365 && hasPassword:
            return "Microsoft has turned passwords off by default, so use OAuth: \(setup) "
                + "--provider microsoft365 --user \(route.user) --tenant TENANT_ID --client-id "
                + "APPLICATION_ID --client-secret-file FILE"
        case "login" where hasPassword:
            return "set the correct password: \(setup) --user \(route.user) --password-file FILE"
        case "sender", "recipient":
            let step = provider?.step(hasUser: !route.user.isEmpty)
            let allow =
                "allow this machine and the domain at the smart host, or authenticate to the smart "
                + "host"
            return step.map { "\($0) Then run posthouse doctor" }
                ?? "\(allow): \(setup) --user USER --password-file FILE"
        case _ where route.oauth.tokenURL != nil && provider == .microsoft365:
            return "check the application's permissions, or correct its credentials: \(setup) "
                + "--tenant TENANT_ID --client-id APPLICATION_ID --client-secret-file FILE"
        case _: return "if the host or the port is wrong: \(setup) --via smtp://HOST:587"
        }
    }
}
