using System.Runtime.InteropServices;
using KvStore.Cli;
using KvStore.Cli.Infrastructure;
using KvStore.Storage;

PrivateFiles.RestrictProcess();

using var interrupt = new CancellationTokenSource();
using var sigint = PosixSignalRegistration.Create(PosixSignal.SIGINT, OnSignal);
using var sigterm = PosixSignalRegistration.Create(PosixSignal.SIGTERM, OnSignal);

using var context = new CliContext(Environment.GetEnvironmentVariable, Console.Out, Console.Error)
{
    IsErrorTerminal = !Console.IsErrorRedirected,
};
return (int)await CliApplication.RunAsync(args, context, interrupt.Token);

// The first signal asks the command to stop gracefully. The second gets the default action, which kills the process.
void OnSignal(PosixSignalContext signal)
{
    signal.Cancel = !interrupt.IsCancellationRequested;
    interrupt.Cancel();
}
