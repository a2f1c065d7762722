using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>Limits the number of HTTP responses that hold a large value in memory at once. Thread-safe.</summary>
internal sealed class LargeReadSlots : IDisposable
{
    private const int SlotCount = 2;

    private static readonly TimeSpan WaitTimeout = TimeSpan.FromSeconds(30);

    private readonly SemaphoreSlim _slots = new(SlotCount);

    /// <summary>Waits for a slot, which the request keeps until its response is complete.</summary>
    /// <exception cref="ApiException">503: no slot became free in time.</exception>
    public async Task AcquireAsync(HttpContext context)
    {
        if (!await _slots.WaitAsync(WaitTimeout, context.RequestAborted))
        {
            throw new ApiException(ApiProblem.Unavailable(
                $"This node is already sending {SlotCount} large values. Retry in a moment, or use another node."));
        }

        context.Response.OnCompleted(() =>
        {
            _slots.Release();
            return Task.CompletedTask;
        });
    }

    public void Dispose() => _slots.Dispose();
}
