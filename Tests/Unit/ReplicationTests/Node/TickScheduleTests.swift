import Primitives
import Raft
import Testing

@testable import Replication

@Suite("Ticks and the log's traffic")
struct TickScheduleTests {
    private func at(_ milliseconds: Int) -> Instant { Instant.zero + .milliseconds(milliseconds) }

    @Test func `a pause of the process adds no ticks`() {
        var schedule = TickSchedule()
        #expect(schedule.beginSleep(ticks: .max, at: .zero) == .milliseconds(100))
        #expect(schedule.takePassed(at: self.at(45)) == 2)
        #expect(schedule.takePassed(at: self.at(9000)) == 2)
        #expect(schedule.wake() == 1)
    }

    @Test func `a shortened sleep ends with the next tick`() {
        var schedule = TickSchedule()
        _ = schedule.beginSleep(ticks: 5, at: .zero)
        #expect(schedule.takePassed(at: self.at(25)) == 1)
        #expect(schedule.shorten(at: self.at(25)) == .milliseconds(15))
        #expect(schedule.wake() == 1)
    }

    @Test func `traffic follows the entries of each second`() {
        var meter = LogTrafficMeter()
        var index: UInt64 = 1_000_000
        #expect(meter.tick(lastIndex: index, busyEntries: 8) == .light)
        let seconds: [(UInt64, LogTraffic)] = [
            (25, .light), (100, .steady), (250, .heavy), (0, .light),
        ]
        for (entries, expected) in seconds {
            var traffic: LogTraffic?
            for tick: UInt64 in 1...50 {
                traffic = meter.tick(lastIndex: index + entries * tick / 50, busyEntries: 8)
            }
            index += entries
            #expect(traffic == expected)
        }
    }
}
