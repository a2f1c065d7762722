using System.CommandLine;
using System.Runtime.InteropServices;
using KvStore.Client;

namespace KvStore.Analysis.Common;

/// <summary>Runs a command line, and turns signals and exceptions into exit codes.</summary>
public static class ToolRunner
{
    private const int InterruptedExitCode = 130;

    private static readonly TimeSpan SignalDelay = TimeSpan.FromMilliseconds(500);

    /// <summary>Returns the command's exit code, 1 if it has failed, or 130 if it was interrupted.</summary>
    public static async Task<int> RunAsync(RootCommand root, string[] args)
    {
        using var shutdown = new CancellationTokenSource();
        using var sigint = PosixSignalRegistration.Create(PosixSignal.SIGINT, HandleSignal);
        using var sigterm = PosixSignalRegistration.Create(PosixSignal.SIGTERM, HandleSignal);
        var configuration = new InvocationConfiguration
        {
            EnableDefaultExceptionHandler = false,
            ProcessTerminationTimeout = null,
        };
        try
        {
            return await root.Parse(args).InvokeAsync(configuration, shutdown.Token);
        }
        catch (Exception e)
        {
            // Ctrl+C also reaches the nodes, so a request to one can fail just before this process handles the signal.
            if (e is OperationCanceledException || shutdown.Token.WaitHandle.WaitOne(SignalDelay))
            {
                return InterruptedExitCode;
            }

            Console.Error.WriteLine(e is AnalysisException or NodeException ? e.Message : e);
            return 1;
        }

        // The first signal starts a graceful shutdown. A second signal terminates the process.
        void HandleSignal(PosixSignalContext context)
        {
            context.Cancel = !shutdown.IsCancellationRequested;
            shutdown.Cancel();
        }
    }
}
