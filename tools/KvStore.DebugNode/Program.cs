// A node or a proxy for the debugger: the same code, but unoptimized, and on a clock that stops at breakpoints.
// See README.md.

using KvStore.DebugNode;

if (Environment.GetEnvironmentVariable("BREAKPOINT_CLOCK_FILE") is not { Length: > 0 } path)
{
    await Console.Error.WriteLineAsync(
        "The AppHost starts this program. Run: dotnet run --project KvStore.AppHost --launch-profile debug");
    return 1;
}

var clock = new BreakpointClock(path, Environment.ProcessId, TimeProvider.System);
new Thread(clock.Run) { Name = "breakpoint clock", IsBackground = true }.Start();
return await KvStore.Node.Program.RunAsync(args, clock);
