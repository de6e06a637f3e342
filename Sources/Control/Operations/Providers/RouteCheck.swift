// RouteCheck.swift - `posthouse check route`: the request as Delivery takes it, and the document.

package import API
import Cluster
import Directories
package import MailPolicy
package import NodeAPI
import Primitives
import QueueModel
package import SMTP
package import Settings
import Synchronization

extension ProviderService {
    package func attach(routes: any RouteTrier) { self.routeTrier.withLock { $0 = routes } }

    /// The pool of an account; "": the default pool.
    package func pool(of account: String) -> String { self.accounts.row(account)?.pool ?? "" }

    /// It needs no quorum, unless the route's refresh token is due.
    package func checkRoute(_ request: RouteCheckRequest) async throws -> RouteCheckDocument {
        guard let trier = self.routeTrier.withLock({ $0 }) else { throw NodeError.starting }
        let options = request.account.flatMap { self.accounts.options(of: $0.lowercased()) }
        let mail = try TrialMail(request, by: self.routes, account: options)
        var document = RouteCheckDocument(await trier.tryRoute(of: mail))
        document.node = await self.node.state().name
        return document
    }
}

extension TrialMail {
    /// - Parameter options: those of the account that the request names, if it exists.
    package init(
        _ request: RouteCheckRequest, by routes: RouteTable, account options: AccountOptions?
    ) throws(APIError) {
        // Only a route for every address of the domain should match a bare domain.
        let to = request.to.contains("@") ? request.to : "check-route@\(request.to)"
        guard let recipient = Path.address(to), !recipient.lacksDomain else {
            throw .invalid("\(request.to.debugDescription) is not a domain or address")
        }
        let from = request.from ?? "check-route@sender.invalid"
        guard let sender = Path.address(from == "<>" ? "" : from, .reverse) else {
            throw .invalid("\(from.debugDescription) is not a sender address")
        }
        let account = request.account?.lowercased()
        if let account, options == nil {
            throw .invalid("no account is named \(account.debugDescription)")
        }
        var envelope = Envelope(sender: sender.address, recipients: [], user: request.user)
        envelope.isTrusted = request.incoming != true
        guard envelope.isTrusted || account == nil && request.user == nil else {
            throw .invalid("incoming mail has no account and no user")
        }
        envelope.facts[text: .account] = account
        envelope.facts[number: .customerIndex] = options?.isOwn == false ? 1 : nil
        let address = request.client.flatMap { IPAddress($0) }
        if request.client != nil, address == nil { throw .invalid("client takes an IP address") }
        let origin = MessageOrigin(.smtp, address: address, localUser: nil)
        var client = try RouteClient(request, envelope, receivedFrom: origin.text)
        if let name = request.route?.lowercased() {
            guard routes.hop(ofRoute: name) != nil else {
                throw .invalid("no route is named \(name.debugDescription)")
            }
            client.move = .route(name)
        }
        self.init(
            recipient: recipient.address, sender: sender.address, client: client,
            pool: options?.pool ?? "")
        guard let offered = request.recipient else { return }
        guard let path = Path.address(offered), !path.lacksDomain else {
            throw .invalid("\(offered.debugDescription) is not a recipient address")
        }
        self.offeredRecipient = path.address
    }
}

extension RouteClient {
    /// Describes a message with the request's tags, list, stream, size and provider.
    ///
    /// - Parameter envelope: says who sends the message.
    package init(_ request: RouteCheckRequest, _ envelope: Envelope, receivedFrom: String)
        throws(APIError)
    {
        func read(_ condition: MailCondition, _ text: String?) throws(APIError) -> String? {
            guard let text else { return nil }
            guard let value = condition.normalized(text) else {
                throw .invalid("\(condition.name) takes \(condition.declaration.form)")
            }
            return value
        }
        var envelope = envelope
        let tags: String? = request.tags?.map { $0 + "\n" }.joined()
        guard (tags ?? "").utf8.count <= MessageTags.Limit.bytes else {
            throw .invalid("a message's tags have at most \(MessageTags.Limit.bytes) bytes")
        }
        envelope.facts[text: .tags] = tags
        envelope.facts[text: .list] = try read(.list, request.list)
        if let stream = request.stream {
            guard let mark = StreamMark(label: stream) else {
                throw .invalid("stream takes \(StreamMark.rule)")
            }
            envelope.facts.streamMark = mark
        } else if request.list != nil, envelope.facts.streamMark == nil {
            envelope.facts.streamMark = .bulk
        }
        let provider = try read(.provider, request.provider)
        self.init(envelope, receivedFrom: receivedFrom, bytes: UInt64(clamping: request.size ?? 0))
        self.provider = provider
    }
}

extension RouteCheckDocument {
    package init(_ report: RouteReport) {
        self.init()
        (self.route, self.works) = (report.place, report.hosts.allSatisfy(\.works))
        self.hosts = report.hosts.map { tried in
            var host = Host()
            (host.via, host.works, host.result) = (tried.via, tried.works, tried.result)
            host.refused = tried.refused?.rawValue
            host.dialogue = tried.lines.map { said in
                var line = Line()
                (line.kind, line.text) = (said.kind.rawValue, said.text)
                return line
            }
            return host
        }
    }
}
