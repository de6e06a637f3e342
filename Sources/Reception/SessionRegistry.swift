// SessionRegistry.swift - the sessions of one event loop, so that they can be told to stop.

import NIOCore
import Primitives

/// A connection that can be asked to end.
protocol RegisteredSession: AnyObject {
    /// At once, or behind its transaction.
    func stop()
    /// The time for finishing is over.
    func cut()
}

/// Confined to its loop.
final class SessionRegistry {
    /// For a reply that is written at the end.
    private static let lastReplyMax = TimeAmount.seconds(1)
    /// Existential: they are called only at a stop.
    private var sessions: [ObjectIdentifier: any RegisteredSession] = [:]
    private var whenEmpty: EventLoopPromise<Void>?

    init() {}

    func add(_ session: any RegisteredSession) {
        self.sessions[ObjectIdentifier(session)] = session
        // Its header came while the node was stopping.
        if self.whenEmpty != nil { session.stop() }
    }

    func remove(_ session: any RegisteredSession) {
        self.sessions[ObjectIdentifier(session)] = nil
        guard self.sessions.isEmpty, let promise = self.whenEmpty else { return }
        self.whenEmpty = nil
        promise.succeed()
    }

    /// Each ends now, or behind its transaction.
    func endIdle() {
        // A copy: sessions that end take themselves out.
        for session in Array(self.sessions.values) { session.stop() }
    }

    /// Idle sessions end now, others behind their transaction; what is left at `deadline` is cut.
    func stop(by deadline: NIODeadline, on loop: any EventLoop, _ done: EventLoopPromise<Void>) {
        if let earlier = self.whenEmpty { return earlier.futureResult.cascade(to: done) }
        // A copy: sessions that end take themselves out.
        let all = Array(self.sessions.values)
        for session in all { session.stop() }
        guard !self.sessions.isEmpty else { return done.succeed() }
        self.whenEmpty = done
        // The second time who does not take its last reply.
        let timers = [deadline, deadline + Self.lastReplyMax].map { time in
            loop.assumeIsolated().scheduleTask(deadline: time) {
                for session in Array(self.sessions.values) { session.cut() }
            }
        }
        done.futureResult.assumeIsolated().whenComplete { _ in
            for timer in timers { timer.cancel() }
        }
    }
}
