// Signer.swift - makes the DKIM signatures of a message, right before its transaction.
//
// Takes     leased deliveries for which a connection is ready.
// Gives     header fields to send in front of the message, or why the mail must wait.
// Durable   nothing. Any node makes the same fields from the stored message and the same keys.
// Threads   hashing and RSA run as tasks on `SigningThreads`.
// See       Docs/Guides/DKIM.md.

package import DKIM
package import Logging
package import NIOCore
package import Networking
package import NodeAPI
package import Primitives
package import QueueModel
package import Settings
import Synchronization

enum SigningFailure: Error {
    case body(BodyReadError)
    /// The chosen key cannot sign now. With the reason, for the operator.
    case noKey(String)
    /// An account's message may never leave. With the reason, for its sender.
    case forbidden(String)
}

/// One per node; used from any thread.
package final class Signer: KeyHolder, KeyFileObserver {
    typealias Answer = @Sendable (Result<Signatures, SigningFailure>) -> Void

    /// Deliveries with equal jobs get the same signatures.
    struct Job: Hashable {
        let message: QueueID
        let acceptedAt: WallTime
        let signing: Settings.Signing
        let origin: MailOrigin
        let isBulk: Bool
        /// Why the message gets only the fields of its route, and no signature.
        var obstacle: UnsignedReason?
        /// Fields that are sent in front of the message, and are signed with it.
        var added = ByteBuffer()
        /// Other recipients of the message have other fields.
        var isPersonal = false

        init(_ delivery: LeasedDelivery, _ signing: Settings.Signing) {
            self.message = delivery.id.message
            self.acceptedAt = delivery.acceptedAt
            self.signing = signing
            self.origin = delivery.origin
            self.isBulk = delivery.throttling.isBulk
        }

        var lane: SigningLane {
            self.isBulk ? SigningThreads.shared.bulk : SigningThreads.shared.transactional
        }

        /// The other members seldom differ between the jobs of one message.
        func hash(into hasher: inout Hasher) {
            hasher.combine(self.message)
            hasher.combine(self.added)
        }
    }

    private struct State {
        var cache = SignatureCache()
        /// The deliveries that wait for each message that is being signed.
        var waiting: [Job: [Answer]] = [:]
        /// Results that are held back; see `Batch`.
        var ready: [(answers: [Answer], result: Result<Signatures, SigningFailure>)] = []
        var hasTimer = false
    }

    /// While more messages wait for a core than have their result, results are handed over
    /// together. One by one, each would cost a wake-up, a log entry's write and a sync.
    private enum Batch {
        static let messages = 64
        static let delay = TimeAmount.milliseconds(30)
    }

    private let state = Mutex(State())
    private let hashes = BodyHashes()
    let keys: DKIMKeyStore
    private let leases: any LeaseSource  // existential: see DeliveryLoop
    private let loop: any EventLoop  // existential: NIO's own type

    package init(
        _ settings: Settings.DKIM, leases: any LeaseSource, cluster: any SealedKeySource,
        resolver: Resolver, loop: any EventLoop, log: Logger
    ) {
        let keys = DKIMKeyStore(cluster: cluster, resolver: resolver, loop: loop, log: log)
        (self.keys, self.leases, self.loop) = (keys, leases, loop)
        keys.use(settings)
        cluster.attach(self)
        loop.everyOffLoop(DKIMKeyStore.Limit.expiryInterval) { keys.expireUnsealedKeys() }
    }

    package func reload(_ settings: Settings.DKIM) { self.keys.use(settings) }

    /// Why mail of this origin stays unsigned, if that is known without reading it.
    func obstacle(for origin: MailOrigin, _ signing: Settings.Signing) -> UnsignedReason? {
        // Its domain is checked on every route.
        guard !origin.isCustomer else { return nil }
        guard signing.mode != .never else { return .route }
        guard self.keys.hasKeys || origin.account.map(self.keys.hasDomains) == true else {
            return .noKey
        }
        return origin == .stranger ? .stranger : nil
    }

    /// Calls `answer` on any thread. Deliveries of one message share the work.
    func sign(
        _ job: Job, body: MessageBody?, _ answer: @escaping Answer
    ) {
        let isFirst = self.state.withLock { state in
            defer { state.waiting[job, default: []].append(answer) }
            return state.waiting[job] == nil
        }
        guard isFirst else { return }
        Task(executorPreference: job.lane) {
            do throws(SigningFailure) {
                self.finish(job, .success(try await self.signatures(of: job, body)))
            } catch {
                self.finish(job, .failure(error))
            }
        }
    }

    /// Signs a body that is not the stored one, so it neither uses nor leaves shared results.
    func sign(
        _ job: Job, changedTo body: MessageBody, _ answer: @escaping Answer
    ) {
        Task(executorPreference: job.lane) {
            do throws(SigningFailure) {
                answer(.success(try await self.newSignatures(of: job, body)))
            } catch {
                answer(.failure(error))
            }
        }
    }

    private func finish(_ job: Job, _ result: Result<Signatures, SigningFailure>) {
        let (isDue, needsTimer) = self.state.withLock { state in
            if case .success(let made) = result { state.cache.store(made, of: job.message) }
            state.ready.append((state.waiting.removeValue(forKey: job) ?? [], result))
            if state.ready.count >= min(Batch.messages, state.waiting.count) {
                return (true, false)
            }
            defer { state.hasTimer = true }
            return (false, !state.hasTimer)
        }
        if isDue { self.loop.execute { self.handOver() } }
        guard needsTimer else { return }
        self.loop.scheduleTask(in: Batch.delay) {
            self.state.withLock { $0.hasTimer = false }
            self.handOver()
        }
    }

    private func handOver() {
        let ready = self.state.withLock { exchange(&$0.ready, with: []) }
        for (answers, result) in ready { for answer in answers { answer(result) } }
    }

    func keepForRetry(_ message: QueueID) {
        self.state.withLock { $0.cache.keepForRetry(message) }
    }

    private func signatures(
        of job: Job, _ body: MessageBody?
    ) async throws(SigningFailure) -> Signatures {
        if let known = self.state.withLock({ $0.cache[job.message] }),
            known.settings == self.keys.settings,
            known.signing == job.signing, known.added == job.added,
            try await self.choose(for: known.author, job) == known.choice
        {
            return known
        }
        return try await self.newSignatures(of: job, body)
    }

    private func newSignatures(
        of job: Job, _ body: MessageBody?, isFirstTry: Bool = true
    ) async throws(SigningFailure) -> Signatures {
        let settings = self.keys.settings
        var reader = try await MessageReader(
            job.message, body: body, from: self.leases, on: self.loop)
        let routeFields = try await self.routeFields(of: job, body)
        var added = job.added
        if routeFields.readableBytes > 0 {
            added = routeFields
            added.writeImmutableBuffer(job.added)
        }
        let header = try await reader.header(for: job.signing, behind: added)
        let author = header.author
        var made = Signatures(
            author: author, choice: try await self.choose(for: author, job), settings: settings,
            signing: job.signing, added: job.added)
        guard !made.choice.keys.isEmpty else {
            made.fields = routeFields
            return made
        }
        let isRelaxed = settings.canonicalization == .relaxed
        let hash =
            job.isPersonal
            ? try await self.hashes.hash(of: job, isRelaxed: isRelaxed, by: reader)
            : try await reader.bodyHash(isRelaxed: isRelaxed)
        for key in made.choice.keys {
            let field = SignatureField(
                key, header: header, bodyHash: hash, time: job.acceptedAt, settings: settings)
            do {
                let signature = try await self.keys.sign(
                    field.digest, with: key, for: job.origin.account)
                made.fields.writeBytes(field.completed(with: signature))
            } catch {
                // 1 We choose a key. 2 A rotation retires it. 3 We find no private key.
                guard isFirstTry, try await self.choose(for: author, job) != made.choice else {
                    throw error
                }
                return try await self.newSignatures(of: job, body, isFirstTry: false)
            }
        }
        if routeFields.readableBytes > 0 { made.fields.writeImmutableBuffer(routeFields) }
        return made
    }

    /// The route's `add_headers`, except for those that the message must not have twice.
    private func routeFields(
        of job: Job, _ body: MessageBody?
    ) async throws(SigningFailure) -> ByteBuffer {
        var fields = job.signing.addedFields
        guard !fields.isEmpty else { return ByteBuffer() }
        var sought = Settings.Signing()
        sought.fields = fields.filter(\.isSingle).map { $0.name.lowercased() }
        if !sought.fields.isEmpty {
            var reader = try await MessageReader(
                job.message, body: body, from: self.leases, on: self.loop)
            let header = try await reader.header(for: sought, behind: job.added)
            let present = header.names(oversigns: false)
            fields.removeAll { present.contains($0.name.lowercased()) }
        }
        return ByteBuffer(string: fields.map { $0.line + "\r\n" }.joined())
    }

    private func choose(for author: Result<Author, UnsignedReason>, _ job: Job)
        async throws(SigningFailure) -> KeyChoice
    {
        if let reason = job.obstacle { return KeyChoice(reason: reason) }
        // A signature that the message has already does not cover what we add.
        let isUnchanged = job.added.readableBytes == 0 && job.signing.addedFields.isEmpty
        let asked = isUnchanged ? author : author.map { Author(domain: $0.domain) }
        let choice = try await self.keys.choose(for: asked, of: job.origin)
        guard case .success(let author) = author else { return choice }
        return choice.following(job.signing, for: author)
    }

    // MARK: What the node tells and asks.

    package func use(_ stored: StoredKeys) { self.keys.use(stored) }

    package func expect(_ lists: [KeyList]) { self.keys.expect(lists) }

    package func expect(_ files: KeyFiles) { self.keys.expect(files) }

    package func describe(_ message: QueueID, from origin: MailOrigin) async -> String? {
        if let reason = self.obstacle(for: origin, .init()) { return reason.rawValue }
        do {
            var reader = try await MessageReader(
                message, body: nil, from: self.leases, on: self.loop)
            let author = try await reader.header(for: .init()).author
            return try await self.keys.choose(for: author, of: origin).text
        } catch {
            return nil  // the next attempt reports the fault
        }
    }
}
