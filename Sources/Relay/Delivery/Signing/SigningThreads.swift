// SigningThreads.swift - runs the tasks that hash and sign mail, on threads of their own.
//
// An RSA signature takes about a millisecond, and a draining backlog asks for hundreds at once. On
// the global pool, each step of a webhook or an HTTP request would wait behind all of them. Here,
// the tasks wait in lanes, which the threads serve in turn. For example, a password reset that
// arrives behind 900 copies of a newsletter lets at most one of those copies begin before it.
//
// A whole task runs here, so a message wakes at most one thread, and none while all are busy.
// A task that waits for the DNS or the disk occupies neither a thread nor a lane.
//
// Limits    a connection asks for one message at a time, and takes no more mail until it has the
//           answer. The limits on connections therefore bound the lanes, and further mail waits in
//           the mail queue.

import DequeModule
import Networking
import Synchronization

struct SigningThreads {
    static let shared = SigningThreads(DedicatedThreads(count: UsableCores.count))

    let transactional: SigningLane
    let bulk: SigningLane

    init(_ threads: DedicatedThreads) {
        self.transactional = SigningLane(threads)
        self.bulk = SigningLane(threads)
    }
}

/// Runs its tasks in order. Only the first of them stands in the queue of the threads, so that
/// queue never holds more than one entry for each lane.
final class SigningLane: TaskExecutor {
    private let threads: DedicatedThreads
    private let jobs = Mutex(Deque<UnownedJob>())

    init(_ threads: DedicatedThreads) { self.threads = threads }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        let isFirst = self.jobs.withLock { jobs in
            jobs.append(job)
            return jobs.count == 1
        }
        if isFirst { self.threads.submit(self.runFirst) }
    }

    private func runFirst() {
        let (job, isLast) = self.jobs.withLock { ($0.removeFirst(), $0.isEmpty) }
        // Another thread may begin the next job while this one runs.
        if !isLast { self.threads.submit(self.runFirst) }
        job.runSynchronously(on: self.asUnownedTaskExecutor())
    }
}
