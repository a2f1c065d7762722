using KvStore.Node.Execution;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>Holds HTTP writes back during a <c>CLIENT PAUSE</c>.</summary>
internal static class PausedWrites
{
    /// <summary>Waits until a write may execute.</summary>
    /// <exception cref="ApiException">503: the node is stopping. A proxy then tries the next leader.</exception>
    public static async Task HoldAsync(HttpContext context, ClientPause pause)
    {
        var stopping = context.RequestServices.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
        using var canceled = CancellationTokenSource.CreateLinkedTokenSource(context.RequestAborted, stopping);
        try
        {
            await pause.HoldWriteAsync(canceled.Token);
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            throw new ApiException(WriteProblems.Rejected(WriteResult.Rejected.Stopping).AsNotLeader());
        }
    }
}
