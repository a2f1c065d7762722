using StackExchange.Redis;

namespace KvStore.Tests;

/// <summary>Polls for a condition, with a deadline that is generous even on a slow, busy machine.</summary>
internal static class Eventually
{
    /// <summary>How long a wait may take, or an operation such as starting or stopping a node.</summary>
    public static readonly TimeSpan Deadline = TimeSpan.FromSeconds(90);

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    /// <summary>Polls until a condition is true.</summary>
    /// <param name="description">Completes "Timed out waiting for …".</param>
    /// <exception cref="TimeoutException">The condition was still false at the deadline.</exception>
    public static Task IsTrueAsync(string description, Func<Task<bool>> condition) =>
        WaitForAsync(condition, isTrue => isTrue, isTrue => $"{isTrue}", description);

    /// <summary>Retries an action while it fails with a client error, as applications do during a failover.</summary>
    /// <exception cref="TimeoutException">The action was still failing at the deadline.</exception>
    public static async Task<T> SucceedsAsync<T>(Func<Task<T>> action)
    {
        T? result = default;
        await WaitForAsync(TryAsync, error => error is null, error => error!.Message, "the operation to succeed");
        return result!;

        async Task<Exception?> TryAsync()
        {
            try
            {
                result = await action();
                return null;
            }
            catch (Exception e) when (IsClientError(e) || IsClientError(e.InnerException))
            {
                return e;
            }
        }
    }

    /// <inheritdoc cref="SucceedsAsync{T}"/>
    public static Task SucceedsAsync(Func<Task> action) => SucceedsAsync(async () =>
    {
        await action();
        return true;
    });

    /// <summary>Polls until an observed value is the expected one, and returns that value.</summary>
    /// <param name="describe">Formats the last observed value for the timeout message.</param>
    /// <param name="description">Completes "Timed out waiting for …".</param>
    /// <exception cref="TimeoutException">The value was still unexpected at the deadline.</exception>
    public static async Task<T> WaitForAsync<T>(
        Func<Task<T>> observe, Func<T, bool> isExpected, Func<T, string> describe, string description)
    {
        using var deadline = new CancellationTokenSource(Deadline);
        var observed = await observe();
        while (!isExpected(observed))
        {
            if (deadline.IsCancellationRequested)
            {
                throw new TimeoutException(DescribeTimeout());
            }

            await Task.Delay(PollInterval);
            try
            {
                observed = await observe();
            }
            catch (OperationCanceledException e)
            {
                throw new TimeoutException(DescribeTimeout(), e); // A client's own deadline has come first.
            }
        }

        return observed;

        string DescribeTimeout() => $"Timed out waiting for {description}. Last observed: {describe(observed)}";
    }

    private static bool IsClientError(Exception? e) =>
        e is RedisException or RedisCommandException or RedisTimeoutException or HttpRequestException;
}
