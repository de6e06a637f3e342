// ResolverEngine.swift - the resolver's thread and its inbox.
//
// c-ares and libunbound run callbacks synchronously and may block briefly, so a dedicated thread
// makes all calls to them.

import Glibc
import NIOCore
import Primitives
import Synchronization

/// The thread's configuration. `@unchecked Sendable`: its creator hands it over once and never uses
/// it again.
final class ResolverStart: @unchecked Sendable {
    let configuration: Resolver.Configuration
    /// If empty, the system's servers are used.
    let servers: [DNSServerAddress]
    /// Nil: answers are not validated.
    let validator: UnboundContext?

    init(_ configuration: Resolver.Configuration) throws(ResolverError) {
        self.configuration = configuration
        var servers: [DNSServerAddress] = []
        for text in configuration.servers {
            guard let server = DNSServerAddress(text) else {
                throw ResolverError(
                    label: "resolver_server", detail: "dns.servers \"\(text)\" is no address",
                    remedy: "Give an address, or an address and a port as in 127.0.0.1@5353")
            }
            servers.append(server)
        }
        self.servers = servers
        self.validator = try UnboundContext.beforeRootCheck(configuration)
    }
}

/// Questions on their way to the thread.
final class ResolverInbox: Sendable {
    struct State {
        var questions: [(Question, Waiter)] = []
        /// New settings.
        var start: ResolverStart?
        /// The validator's cache is to be cleared before the next question.
        var forgets = false
        var stopping = false
    }

    private let state = Mutex(State())
    /// Readable as soon as there is something to take.
    let wake: Int32
    private let signalEnd: Int32

    init() throws(ResolverError) {
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else { throw .system("a pipe", errno) }
        for end in ends {
            let set = fcntl(end, F_SETFL, O_NONBLOCK) == 0 && fcntl(end, F_SETFD, FD_CLOEXEC) == 0
            invariant(set, "flags of a pipe of ours")
        }
        self.wake = ends[0]
        self.signalEnd = ends[1]
    }

    deinit {
        close(self.wake)
        close(self.signalEnd)
    }

    /// Returns false if the inbox is full or the thread is stopping.
    func put(_ question: Question, _ waiter: Waiter) -> Bool {
        let (taken, first) = self.state.withLock { state in
            guard !state.stopping, state.questions.count < Resolver.Limits.waiting else {
                return (false, false)
            }
            state.questions.append((question, waiter))
            return (true, state.questions.count == 1)
        }
        if first { self.signal() }
        return taken
    }

    func put(_ start: ResolverStart) {
        self.state.withLock { $0.start = start }
        self.signal()
    }

    func forget() { self.state.withLock { $0.forgets = true } }

    /// Returns false if a stop was already requested.
    func stop() -> Bool {
        let first = self.state.withLock { state in
            defer { state.stopping = true }
            return !state.stopping
        }
        if first { self.signal() }
        return first
    }

    /// All questions so far, new settings, and whether to stop.
    func take() -> State {
        // Non-blocking; an empty pipe is fine. Drain it before taking the questions, so that no
        // wake-up is lost.
        var signals: UInt64 = 0
        _ = read(self.wake, &signals, 8)
        return self.state.withLock { state in
            defer { state = State(stopping: state.stopping) }
            return state
        }
    }

    private func signal() {
        var one: UInt8 = 1
        let written = write(self.signalEnd, &one, 1)
        // EAGAIN: the pipe is full, so the thread is awake anyway.
        invariant(written == 1 || errno == EAGAIN, "a pipe takes a signal")
    }
}

/// The thread and its inbox.
final class ResolverEngine: Sendable {
    private let inbox: ResolverInbox
    private let thread: pthread_t

    init(
        _ configuration: Resolver.Configuration, _ recent: DNSCache
    ) throws(ResolverError) {
        let start = try ResolverStart(configuration)
        let inbox = try ResolverInbox()
        let box = Unmanaged.passRetained(ThreadStart(start, inbox, recent))
        var thread = pthread_t()
        let result = pthread_create(
            &thread, nil,
            { argument in
                guard let argument else { return nil }
                let box = Unmanaged<ThreadStart>.fromOpaque(argument).takeRetainedValue()
                ResolverWorker(box.start, box.inbox, recent: box.recent).run()
                return nil
            }, box.toOpaque())
        guard result == 0 else {
            box.release()
            throw .system("a thread", result)
        }
        self.inbox = inbox
        self.thread = thread
    }

    func ask(
        _ question: Question, on loop: any EventLoop, _ body: @escaping @Sendable (Answer) -> Void
    ) {
        let waiter = Waiter(loop: loop, body: body)
        if !self.inbox.put(question, waiter) {
            let failure = DNSFailure(.overloaded, "too many DNS questions wait")
            waiter.take(.failed(failure, question.kind))
        }
    }

    func use(_ configuration: Resolver.Configuration) throws(ResolverError) {
        // Refuse a bad trust anchor here. In the root check it would switch DANE off.
        if configuration.checksRoot { _ = try UnboundContext(configuration, isStrict: true) }
        self.inbox.put(try ResolverStart(configuration))
    }

    func forget() { self.inbox.forget() }

    func shutdown() {
        if self.inbox.stop() { pthread_join(self.thread, nil) }
    }

    deinit {
        // Not shut down: the thread ends by itself, and nobody waits for it.
        if self.inbox.stop() { pthread_detach(self.thread) }
    }
}

private final class ThreadStart: Sendable {
    let start: ResolverStart
    let inbox: ResolverInbox
    let recent: DNSCache

    init(_ start: ResolverStart, _ inbox: ResolverInbox, _ recent: DNSCache) {
        self.start = start
        self.inbox = inbox
        self.recent = recent
    }
}

extension ResolverError {
    static func system(_ what: StaticString, _ code: Int32) -> ResolverError {
        let reason = strerror(code).map { String(cString: $0) } ?? "error \(code)"
        return ResolverError(
            label: "resolver_system", detail: "the resolver cannot get \(what): \(reason)",
            remedy: "Raise the limits of open files and processes of this service")
    }
}
