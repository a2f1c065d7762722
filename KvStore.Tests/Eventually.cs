using StackExchange.Redis;

namespace KvStore.Tests;

/// <summary>
/// Waits for conditions that nothing announces, up to a deadline that is far beyond what any machine needs.
/// </summary>
internal static class Eventually
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(90);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    /// <summary>Looks again and again until something holds.</summary>
    /// <exception cref="TimeoutException">It did not by the deadline.</exception>
    public static Task IsTrueAsync(string description, Func<Task<bool>> condition) =>
        WaitForAsync(condition, holds => holds, holds => $"{holds}", description);

    /// <summary>Does something until the store takes it, as applications do while nobody leads.</summary>
    public static async Task<T> SucceedsAsync<T>(Func<Task<T>> action)
    {
        T? result = default;
        await WaitForAsync(
            async () =>
            {
                try
                {
                    result = await action();
                    return "";
                }
                catch (Exception e) when (IsOfStore(e) || IsOfStore(e.InnerException))
                {
                    return e.Message;
                }
            },
            fault => fault.Length == 0, fault => fault, "success");
        return result!;

        static bool IsOfStore(Exception? e) =>
            e is RedisException or RedisCommandException or RedisTimeoutException or HttpRequestException;
    }

    /// <inheritdoc cref="SucceedsAsync{T}"/>
    public static Task SucceedsAsync(Func<Task> action) => SucceedsAsync(async () =>
    {
        await action();
        return true;
    });

    /// <summary>Looks again and again until what is seen is right.</summary>
    /// <param name="observe">Sees how things are.</param>
    /// <param name="isExpected">Whether that is what is waited for.</param>
    /// <param name="describe">Puts it into words, for the message.</param>
    /// <param name="description">What is waited for.</param>
    /// <returns>What was seen last, which is right.</returns>
    /// <exception cref="TimeoutException">It was not by the deadline.</exception>
    public static async Task<T> WaitForAsync<T>(
        Func<Task<T>> observe, Func<T, bool> isExpected, Func<T, string> describe, string description)
    {
        using var deadline = new CancellationTokenSource(Deadline);
        while (true)
        {
            var seen = await observe();
            if (isExpected(seen))
            {
                return seen;
            }

            if (deadline.IsCancellationRequested)
            {
                throw new TimeoutException($"Waited in vain for {description}. Seen last: {describe(seen)}");
            }

            await Task.Delay(PollInterval);
        }
    }
}
