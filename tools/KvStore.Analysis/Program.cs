using System.Runtime.InteropServices;
using KvStore.Analysis.Bench;
using KvStore.Analysis.Common;
using KvStore.Analysis.Quorum;
using KvStore.Client;
using Spectre.Console;
using Spectre.Console.Cli;

const int MinConsoleWidth = 130; // In a narrow terminal, wrapped lines are better than truncated numbers.
const int InterruptedExitCode = 130;
AnsiConsole.Profile.Width = Math.Max(AnsiConsole.Profile.Width, MinConsoleWidth);

using var shutdown = new CancellationTokenSource();
using var sigint = PosixSignalRegistration.Create(PosixSignal.SIGINT, HandleSignal);
using var sigterm = PosixSignalRegistration.Create(PosixSignal.SIGTERM, HandleSignal);

var app = new CommandApp();
app.Configure(commands =>
{
    commands.SetApplicationName("KvStore.Analysis");
    commands.UseStrictParsing();
    commands.SetExceptionHandler((exception, _) => HandleException(exception));
    commands.AddCommand<QuorumCommand>("quorum")
        .WithDescription("Compares the latency of each write quorum with theory, and checks that replicas converge.");
    commands.AddCommand<BenchCommand>("bench")
        .WithDescription("Measures throughput and latency, alongside Redis, Valkey, Garnet and etcd.");
});
return await app.RunAsync(args, shutdown.Token);

// The first signal starts a graceful shutdown. A second signal terminates the process.
void HandleSignal(PosixSignalContext context)
{
    context.Cancel = !shutdown.IsCancellationRequested;
    shutdown.Cancel();
}

int HandleException(Exception exception)
{
    // Ctrl+C also reaches the nodes, so a request to one of them can fail just before this process handles the signal.
    if (exception is OperationCanceledException || shutdown.Token.WaitHandle.WaitOne(TimeSpan.FromMilliseconds(500)))
    {
        return InterruptedExitCode;
    }

    var isExpected = exception is AnalysisException or NodeException or CommandAppException;
    Console.Error.WriteLine(isExpected ? exception.Message : exception);
    return 1;
}
