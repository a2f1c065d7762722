using System.Runtime.InteropServices;
using KvStore.Analysis.Bench;
using KvStore.Analysis.Common;
using KvStore.Analysis.Quorum;
using Spectre.Console;
using Spectre.Console.Cli;

const int TablesWidth = 130; // A narrow terminal wraps lines; cut off numbers would be worse.
const int StoppedExitCode = 130;
AnsiConsole.Profile.Width = Math.Max(AnsiConsole.Profile.Width, TablesWidth);

using var stop = new CancellationTokenSource();
using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, Stop);
using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Stop);

var app = new CommandApp();
app.Configure(commands =>
{
    commands.SetApplicationName("KvStore.Analysis");
    commands.UseStrictParsing();
    commands.SetExceptionHandler((exception, _) => Report(exception));
    commands.AddCommand<QuorumCommand>("quorum")
        .WithDescription(
            "Shows what each write quorum costs, against the theory, and that all replicas become identical.");
    commands.AddCommand<BenchCommand>("bench")
        .WithDescription("Measures writes or reads a second, in turn with Redis, Valkey and etcd.");
});
return await app.RunAsync(args, stop.Token);

// The first signal asks for an orderly end, a second one ends the process.
void Stop(PosixSignalContext context)
{
    context.Cancel = !stop.IsCancellationRequested;
    stop.Cancel();
}

int Report(Exception exception)
{
    // Ctrl-C in a terminal reaches the nodes as well: one that is gone may be noticed before the signal is.
    if (exception is OperationCanceledException || stop.Token.WaitHandle.WaitOne(TimeSpan.FromMilliseconds(500)))
    {
        return StoppedExitCode;
    }

    Console.Error.WriteLine(exception is AnalysisException or CommandAppException ? exception.Message : exception);
    return 1;
}
