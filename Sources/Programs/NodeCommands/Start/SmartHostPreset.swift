// SmartHostPreset.swift - what `posthouse setup` knows of the common smart hosts.
//
// See       Docs/Guides/SmartHosts.md, which also has the ways that need OAuth.

import ArgumentParser

enum SmartHostPreset: String, CaseIterable, ExpressibleByArgument {
    case microsoft365, google, ses

    func url(domain: String, region: String, hasUser: Bool) -> String {
        switch self {
        case .microsoft365 where hasUser: "smtp://smtp.office365.com:587"
        case .microsoft365: "smtp://\(domain.replacing(".", with: "-")).mail.protection.outlook.com"
        case .google: "smtp://smtp-relay.gmail.com:587"
        case .ses: "smtp://email-smtp.\(region).amazonaws.com:587"
        }
    }

    var spfTerm: String {
        switch self {
        case .microsoft365: "include:spf.protection.outlook.com"
        case .google: "include:_spf.google.com"
        case .ses: "include:amazonses.com"
        }
    }

    /// What the operator must do at the provider.
    var step: String {
        switch self {
        case .microsoft365:
            "In the Exchange admin center, add a connector for this machine's public address, or "
                + "allow SMTP AUTH for the mailbox."
        case .google:
            "In the Google Admin console, let the SMTP relay service accept this machine's public "
                + "address."
        case .ses: "In the SES console, verify the domain, and request production access."
        }
    }
}
