// BrokenPromises.swift - promises that a killed process leaves behind.
//
// Why       in debug builds NIO traps when a promise is freed that was neither kept nor failed. A
//           process that is killed leaves such promises behind. There they are never freed; a
//           release build frees them.

enum BrokenPromises {
    /// - Parameter holder: of promises that nobody will keep any more.
    static func keep(_ holder: AnyObject) {
        assert(
            {
                _ = Unmanaged.passRetained(holder)
                return true
            }())
    }
}
