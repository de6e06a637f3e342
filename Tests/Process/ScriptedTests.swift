// ScriptedTests.swift - suites whose cases are scripts in Tests/Tools, with real peers on loopback.
//
// Each script runs all its groups at once, so that those that wait for timers overlap with the
// others. Called by hand, it can run one group.

import Foundation
import Testing

private func runScript(_ name: String) throws {
    try need("python3", package: "python3")
    let folder = URL(fileURLWithPath: #filePath).deletingLastPathComponent().path
    let ended = try run("\(folder)/../Tools/\(name)/\(name)", [Relay.binary()], seconds: 840)
    for line in ended.outputText.split(separator: "\n") where line.hasPrefix("skipped part: ") {
        print(line)
    }
    guard ended.status == 0 else { throw Failure(ended.outputText + ended.errorText) }
}

extension ProcessTests {
    /// RFC 7672, RFC 8461, RFC 8689.
    @Suite("TLS policy", .timeLimit(.minutes(15))) struct TLSPolicyTests {
        @Test func `mail leaves only as the recipient's domain allows`() throws {
            try runScript("tls-policy")
        }
    }

    /// RFC 3030, RFC 8446 §2.2.
    @Suite("Shortcuts to next hosts", .timeLimit(.minutes(15))) struct NextHostShortcutTests {
        @Test func `BDAT and resumed sessions lose no mail, and weaken no policy`() throws {
            try runScript("shortcuts")
        }
    }

    @Suite("Admin port", .timeLimit(.minutes(15))) struct AdminPortTests {
        @Test func `injection, suppression and the alerts work as documented`() throws {
            try runScript("admin")
        }
    }

    @Suite("Browser console", .timeLimit(.minutes(15))) struct BrowserConsoleTests {
        @Test func `each view works in Chromium, with each role`() throws {
            try runScript("console")
        }
    }

    @Suite("The terminal and the board", .timeLimit(.minutes(15))) struct TerminalTests {
        @Test func `the demo, the watch and the board's queries show what happens`() throws {
            try runScript("demo")
        }
    }

    @Suite("Kept accounts", .timeLimit(.minutes(15))) struct KeptAccountTests {
        @Test func `quotas, pauses, sign-ins and deletions hold on every node`() throws {
            try runScript("accounts")
        }
    }

    @Suite("Statistics and the brake", .timeLimit(.minutes(15))) struct StatisticsTests {
        @Test func `the numbers equal the events, and only bad senders are paused`() throws {
            try runScript("stats")
        }
    }

    @Suite("Keys", .timeLimit(.minutes(15))) struct KeyTests {
        @Test func `roles, revocations and the audit log hold on every node`() throws {
            try runScript("keys")
        }
    }

    @Suite("Accounts' suppression", .timeLimit(.minutes(15))) struct AccountSuppressionTests {
        @Test func `entries stop only their account's mail, and test mail never leaves`() throws {
            try runScript("suppression")
        }
    }

    @Suite("Damaged data directories", .timeLimit(.minutes(15))) struct SalvageTests {
        @Test func `damage is noticed, and costs only what is damaged`() throws {
            try runScript("damage")
        }
    }

    /// RFC 8058.
    @Suite("Tokens and links", .timeLimit(.minutes(15))) struct MarkTests {
        @Test func `each copy has its own token, and its link stops only that list`() throws {
            try runScript("marks")
        }
    }

    @Suite("Reports by mail", .timeLimit(.minutes(15))) struct LateReportTests {
        @Test func `each bounce and complaint becomes one event despite kills`() throws {
            try runScript("late-reports")
        }
    }

    @Suite("Scheduling", .timeLimit(.minutes(15))) struct SchedulingTests {
        @Test func `mail goes neither before its time nor after its limit`() throws {
            try runScript("scheduling")
        }
    }

    @Suite("The port for applications", .timeLimit(.minutes(15))) struct APIPortTests {
        @Test func `an account's key reaches nothing of others, and no client can block the port`()
            throws
        {
            try runScript("api")
        }
    }

    @Suite("OpenAPI", .timeLimit(.minutes(15))) struct OpenAPITests {
        @Test func `no generated request gets an answer that contradicts the description`() throws {
            try runScript("openapi")
        }
    }

    @Suite("SES's API", .timeLimit(.minutes(15))) struct SESClientTests {
        @Test func `unchanged clients send signed mail, and their retries send once`() throws {
            try runScript("ses")
        }
    }

    @Suite("Messages over HTTP", .timeLimit(.minutes(15))) struct MessageTests {
        @Test func `attachments arrive as they were sent, and a batch is queued once`() throws {
            try runScript("messages")
        }
    }

    @Suite("Crashes under an application", .timeLimit(.minutes(15))) struct CrashedNodeTests {
        @Test func `its books, the events, its webhook and the next host agree`() throws {
            try runScript("crashes")
        }
    }

    @Suite("OAuth", .timeLimit(.minutes(15))) struct OAuthTests {
        @Test func `routes sign in with tokens, and no replaced token comes back`() throws {
            try runScript("oauth")
        }
    }

    @Suite("Seal key", .timeLimit(.minutes(15))) struct SealKeyTests {
        @Test func `no file shows a secret, and a lost key costs only the secrets`() throws {
            try runScript("seal")
        }
    }

    @Suite("Cluster settings", .timeLimit(.minutes(15))) struct ClusterSettingsTests {
        @Test func `all nodes follow one version, and none that fails stops them`() throws {
            try runScript("cluster-settings")
        }
    }

    @Suite("Filters", .timeLimit(.minutes(15))) struct FilterTests {
        @Test func `what milters answer and change holds, and their failures do no harm`() throws {
            try runScript("filters")
        }
    }

    @Suite("Aliases", .timeLimit(.minutes(15))) struct AliasTests {
        @Test func `recipients and senders are rewritten, whichever way mail comes`() throws {
            try runScript("aliases")
        }
    }

    @Suite("Kinds of routes", .timeLimit(.minutes(15))) struct RouteKindTests {
        @Test func `mail takes its route, and never another sender's sign-in`() throws {
            try runScript("routes")
        }
    }

    @Suite("Dead ends", .timeLimit(.minutes(15))) struct DeadEndTests {
        @Test func `reports that reach nobody are held, and new routes free stopped mail`() throws {
            try runScript("dead-ends")
        }
    }

    @Suite("Authority", .timeLimit(.minutes(15))) struct AuthorityTests {
        @Test func `any node admits machines, and removed ones stay out`() throws {
            try runScript("authority")
        }
    }

    @Suite("Releases", .timeLimit(.minutes(15))) struct ReleaseTests {
        @Test func `tenants outlive an upgrade, and the scripts suit each Swift`() throws {
            try runScript("releases")
        }
    }

    @Suite("Scaling", .timeLimit(.minutes(15))) struct ScalingTests {
        @Test func `nodes join and leave by themselves, and the chart tells them when`() throws {
            try runScript("scaling")
        }
    }

    @Suite("History", .timeLimit(.minutes(15))) struct HistoryTests {
        @Test func `events reach traces, the stream and webhooks, also when nodes die`() throws {
            try runScript("history")
        }
    }

    @Suite("Webhooks of accounts", .timeLimit(.minutes(15))) struct AccountWebhookTests {
        @Test func `each account gets its own events, and reaches no private address`() throws {
            try runScript("webhooks")
        }
    }

    @Suite("Domains", .timeLimit(.minutes(15))) struct DomainTests {
        @Test func `the cluster's keys sign all mail, also during a rotation or an adoption`()
            throws
        {
            try runScript("domains")
        }
    }

    @Suite("Queue control", .timeLimit(.minutes(15))) struct QueueControlTests {
        @Test func `standing rules and accounts hold for real clients`() throws {
            try runScript("queue-control")
        }
    }

    @Suite("Config commands", .timeLimit(.minutes(15))) struct ConfigCommandTests {
        @Test func `a file is applied once, and a node uses the files that it names`() throws {
            try runScript("config-commands")
        }
    }

    @Suite("Pace", .timeLimit(.minutes(15))) struct PaceTests {
        @Test func `providers get no more than their limits, and their refusals are heeded`() throws
        {
            try runScript("pace")
        }
    }

    @Suite("Proxies", .timeLimit(.minutes(15))) struct ProxyPoolTests {
        @Test func `mail leaves only through its proxies, whose failures stop no site`() throws {
            try runScript("proxies")
        }
    }

    @Suite("Zones", .timeLimit(.minutes(15))) struct ZoneTests {
        @Test func `copies and voters are spread, and the loss of a zone strands no mail`() throws {
            try runScript("zones")
        }
    }

    @Suite("Tutorials", .timeLimit(.minutes(15))) struct TutorialTests {
        @Test(.enabled(if: NetworkSpace.isPossible, "needs root, to make machines and networks"))
        func `the commands on each page do what the page says`() throws {
            try runScript("tutorials")
        }
    }

    @Suite("Access", .timeLimit(.minutes(15))) struct AccessTests {
        @Test func `access rules and those of listeners hold for real clients`() throws {
            try runScript("access")
        }
    }

    @Suite("Import of Postfix", .timeLimit(.minutes(15))) struct PostfixImportTests {
        @Test func `a real Postfix and its import answer and route alike`() throws {
            try runScript("postfix-import")
        }
    }

    @Suite("Users", .timeLimit(.minutes(15))) struct UserTests {
        @Test func `a password is set once for all nodes, and commands find their node`() throws {
            try runScript("users")
        }
    }

    @Suite("Sign-in", .timeLimit(.minutes(15))) struct SignInTests {
        @Test func `only those relay whom Dovecot, a password, a certificate or a front admits`()
            throws
        {
            try runScript("sign-in")
        }
    }
}
