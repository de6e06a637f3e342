// DNSClient+Zone.swift - looks up what a computation over a `Zone` asks for, until it is complete.
//
// Limits    `roundsMax` and `time`. Questions that remain count as failed lookups.

import DNSPlanning
import NIOCore
import Networking
import Primitives

extension DNSClient {
    /// An SPF record can need twenty lookups of which each depends on the one before.
    private static let roundsMax = 100
    /// No further round begins after this time.
    static let time = Duration.seconds(20)

    /// Blocks.
    func compute<Value>(_ body: (Zone) -> Value) -> Value {
        let zone = Zone()
        let deadline = SystemClock.bootTime() + Self.time
        for _ in 0..<Self.roundsMax {
            let value = body(zone)
            if zone.unanswered.isEmpty || SystemClock.bootTime() >= deadline { return value }
            let answers = self.resolver.answers(
                to: zone.unanswered, on: self.loop, within: Self.time)
            zone.learn(self.wait { answers.whenSuccess($0) })
        }
        return body(zone)
    }

    /// The same for a node, where no thread should wait for a slow name server.
    ///
    /// - Parameter time: lookups that are still running after it count as failed.
    static func compute<Value>(
        with resolver: Networking.Resolver, on loop: any EventLoop, within time: Duration,
        _ body: (Zone) -> Value
    ) async throws -> Value {
        let zone = Zone()
        let deadline = SystemClock.bootTime() + time
        for _ in 0..<Self.roundsMax {
            let value = body(zone)
            let left = deadline - SystemClock.bootTime()
            if zone.unanswered.isEmpty || left <= .zero { return value }
            zone.learn(
                try await resolver.answers(to: zone.unanswered, on: loop, within: left).get())
        }
        return body(zone)
    }
}

extension Networking.Resolver {
    fileprivate func answers(
        to questions: [Zone.Question], on loop: any EventLoop, within time: Duration
    )
        -> EventLoopFuture<[Zone.Answer]>
    {
        let promises = questions.map { question in
            let promise = loop.makePromise(of: Zone.Answer.self)
            self.answer(question, on: loop) { found in
                promise.succeed(found.mapError { Zone.Failure($0.reason) })
            }
            return promise
        }
        // A promise keeps its first value.
        let timer = loop.scheduleTask(in: TimeAmount(time)) {
            for promise in promises { promise.succeed(.failure(.late)) }
        }
        return EventLoopFuture.whenAllSucceed(promises.map(\.futureResult), on: loop)
            .always { _ in timer.cancel() }
    }

    private func answer(
        _ question: Zone.Question, on loop: any EventLoop,
        _ body: @escaping @Sendable (Result<[String], DNSFailure>) -> Void
    ) {
        switch question {
        case .texts(let name): self.texts(name, on: loop, body)
        case .alias(let name): self.aliases(name, on: loop, body)
        case .names(let address): self.names(of: address, on: loop, body)
        case .addresses(let name), .ipv4Addresses(let name):
            self.addresses(name, ipv6: question == .addresses(name), on: loop) { answer in
                switch answer {
                case .addresses(let found, _): body(.success(found.map(\.description)))
                case .noDomain, .noRecords: body(.success([]))
                case .failed(let failure): body(.failure(failure))
                }
            }
        case .exchangers(let name):
            self.mx(name, on: loop) { answer in
                switch answer {
                case .records(let all, _): body(.success(all.map { "\($0.preference) \($0.host)" }))
                case .null: body(.success([Zone.nullMX]))
                case .noDomain, .noRecords: body(.success([]))
                case .failed(let failure): body(.failure(failure))
                }
            }
        }
    }
}
