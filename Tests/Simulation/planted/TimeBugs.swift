// TimeBugs.swift - mistakes with senders' times that the simulator of whole nodes must find.
//
// See       NodeBugs; invariant 15.

enum TimeBugs {
    static let all: [Bug] = [
        Bug(
            "released-early", "a release sends scheduled mail at once",
            Edit(
                "MailQueue/Operator.swift", "self.record(.released, all: slot)",
                "self.record(.released, all: slot)\n"
                    + "if PLANTED, self.messages[self.deliveries[slot].message].flags"
                    + ".remove(.awaitsTime) != nil {\n"
                    + "self.messages[self.deliveries[slot].message].stamp = self.time.milliseconds\n"
                    + "self.timetable.started.add(self.time.milliseconds) }")),
        Bug(
            "dot-after-limit", "the limit is checked only before a transaction",
            Edit(
                "Cluster/DeliveryLeases.swift",
                value: "!delivery.isPastLimit(at: SystemClock.wallTime())", becomes: "true")),
        Bug(
            "withdrawn-late", "a message can be withdrawn after its start",
            Edit(
                "MailQueue/Schedules.swift",
                "guard self.messages[message].flags.contains(.awaitsTime) else",
                "guard PLANTED || self.messages[message].flags.contains(.awaitsTime) else")),
    ]
}
