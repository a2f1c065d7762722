using System.Runtime.InteropServices;

namespace KvStore.Node;

/// <summary>
/// Keeps SIGTERM and its relatives from killing a running node. Unlike the default lifetime it does not stop the
/// application, because <see cref="NodeHost"/> hands leadership over first.
/// </summary>
internal sealed class SignalLifetime : IHostLifetime, IDisposable
{
    private PosixSignalRegistration[] _registrations = [];

    public Task WaitForStartAsync(CancellationToken cancellationToken)
    {
        PosixSignal[] signals = [PosixSignal.SIGTERM, PosixSignal.SIGINT, PosixSignal.SIGQUIT];
        _registrations = Array.ConvertAll(
            signals, signal => PosixSignalRegistration.Create(signal, context => context.Cancel = true));
        return Task.CompletedTask;
    }

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public void Dispose() => Array.ForEach(_registrations, registration => registration.Dispose());
}
