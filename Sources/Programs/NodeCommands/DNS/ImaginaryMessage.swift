// ImaginaryMessage.swift - the identities that receivers would see in a message from a domain.
//
// Problem   receivers do not judge the domain that the operator has named. They judge the envelope
//           sender, the signature and the connecting address, and the settings can change each one.
// Example   with `[feedback]`, mail from example.com has its envelope sender in
//           bounces.example.com. That domain's SPF record is the one that Gmail reads.
// Order     as for real mail: 1 The sender is rewritten. 2 The route is chosen. 3 The route
//           decides about the signature. 4 Direct mail gets the return address.

import DNSPlanning
import Primitives
import Settings

struct ImaginaryMessage {
    /// No route names this domain, so its mail takes the route for all other recipients.
    static let recipientDomain = "doctor.invalid"

    let domain: String
    /// The envelope sender after rewriting. A smart host sees this address.
    let sender: String
    /// A sender that is not the login, as most clients use one, after rewriting.
    let clientSender: String
    /// The domain of From after rewriting.
    let authorDomain: String
    /// Nil: the message goes to the recipient's MX hosts.
    let route: Settings.Route?
    private let settings: Settings

    init(from domain: String, account: String? = nil, _ settings: Settings) {
        // Smart hosts often allow only the login as the sender.
        let usual = [settings.generalRoute?.user ?? "", settings.delivery.postmaster]
        let given = usual.first { Self.domain(of: $0) == domain } ?? "postmaster@\(domain)"
        self.domain = domain
        self.settings = settings
        self.sender = Self.rewritten(given, .envelope, settings)
        let local = usual[0] == "postmaster@\(domain)" ? "noreply" : "postmaster"
        self.clientSender = Self.rewritten("\(local)@\(domain)", .envelope, settings)
        self.authorDomain = Self.domain(of: Self.rewritten(given, .from, settings)) ?? domain
        var mail = MailTraits()
        mail.sender = self.sender
        mail.recipient = "postmaster@\(Self.recipientDomain)"
        mail.account = account
        self.route = RuleList(routes: Array(settings.routes.enumerated()))
            .first(RuleSubject(mail, mayRelay: true)).map { settings.routes[$0.number] }
    }

    static func domain(of address: String) -> String? {
        address.lastIndex(of: "@").map { address[$0...].dropFirst().lowercased() }
    }

    /// Only a rule for all clients and all senders of the domain says what happens to its mail.
    private static func rewritten(
        _ address: String, _ part: Settings.Rewrite.Part, _ settings: Settings
    ) -> String {
        let local = address.prefix { $0 != "@" }
        let other = AddressPattern(address: "imaginary-sender\(address.dropFirst(local.count))")
        let rule = settings.rewrites.first {
            $0.clients.isEmpty && $0.parts.contains(part)
                && $0.parsed?.pattern.covers(other) == true
        }
        guard let rule, let domain = Self.domain(of: rule.to),
            !domain.contains(where: "*$[".contains)
        else { return address }
        return rule.to.contains(where: "*$".contains) ? "\(local)@\(domain)" : rule.to
    }

    /// The hosts of the route and of its fallbacks.
    private var smartHosts: [Settings.Route] {
        (self.route.map { [$0] + $0.fallbacks } ?? []).filter(\.namesHost)
    }

    /// Whether some of the domain's mail goes to the recipients' MX hosts.
    var isDirect: Bool {
        guard let route else { return true }
        let exceptions = self.settings.routes.filter { !$0.isByClient }
        return ([route] + route.fallbacks + exceptions).contains(where: \.isDirect)
    }

    var isSigned: Bool { self.route?.signing.mode != .never }

    /// What the DNS plan needs to know.
    func mail(keys: [DNSPlan.Key]) -> DNSPlan.Mail {
        var mail = DNSPlan.Mail(domain: self.domain)
        mail.keys = keys
        mail.bouncePath = BouncePath(self.settings.listeners)
        mail.envelopeDomain = Self.domain(of: self.sender)
        mail.isDirect = self.isDirect
        mail.showsNodes = self.isDirect
        if self.isDirect, self.settings.feedback.isOn {
            mail.returnDomain = self.settings.feedback.domain
        }
        for host in self.smartHosts {
            guard let provider = SmartHostPreset(host: host.via.host) else {
                mail.unknownHost = mail.unknownHost ?? host.via.host
                continue
            }
            if let include = provider.spfInclude, !mail.includes.contains(include) {
                mail.includes.append(include)
            }
            if provider.checksRelayAddress(hasUser: !host.user.isEmpty) { mail.showsNodes = true }
        }
        return mail
    }

    /// One sentence about the message's way.
    var summary: String {
        let author = self.authorDomain == self.domain ? "" : "gets From in \(self.authorDomain), "
        let start = "mail from \(self.domain) \(author)"
        let envelope = Self.domain(of: self.sender) ?? self.domain
        if let route, !route.isDirect {
            return "\(start)goes via \(route.viaText), with a sender in \(envelope)"
        }
        let feedback = self.settings.feedback
        let returning = feedback.isOn ? "\(feedback.domain) if it is signed, else in " : ""
        return "\(start)goes to the MX hosts, with a sender in \(returning)\(envelope)"
    }
}
