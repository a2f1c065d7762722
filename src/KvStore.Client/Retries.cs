using System.Net.Sockets;
using Microsoft.Extensions.Http.Resilience;
using Polly;

namespace KvStore.Client;

/// <summary>What is repeated after a failure: a read by its HTTP handler, and a whole step by its caller.</summary>
public static class Retries
{
    private const int MaxReadRetries = 2;

    private static readonly TimeSpan FirstReadDelay = TimeSpan.FromMilliseconds(50);

    /// <summary>Repeats a <c>GET</c> that has lost its connection, up to twice.</summary>
    /// <remarks>
    /// A change may have taken effect, so only its caller can repeat it. A refused connection and a 503 are reported at
    /// once, because they are what the caller wants to know, and a node may have waited long before its 503. There is
    /// no timeout here, because each method of <see cref="NodeClient"/> has its own, and no circuit breaker, which
    /// would hide that a node is back.
    /// </remarks>
    public static void AddReadRetries(this ResiliencePipelineBuilder<HttpResponseMessage> pipeline) =>
        pipeline.AddRetry(new HttpRetryStrategyOptions
        {
            MaxRetryAttempts = MaxReadRetries,
            Delay = FirstReadDelay,
            ShouldHandle = attempt => ValueTask.FromResult(
                attempt.Context.GetRequestMessage()?.Method == HttpMethod.Get && IsLoss(attempt.Outcome.Exception)),
        });

    /// <summary>Adds <see cref="AddReadRetries"/> to a handler, for a program without a client factory.</summary>
    /// <returns>A handler that owns <paramref name="handler"/>.</returns>
    public static HttpMessageHandler WithReadRetries(this HttpMessageHandler handler)
    {
        var pipeline = new ResiliencePipelineBuilder<HttpResponseMessage>();
        pipeline.AddReadRetries();
        return new ResilienceHandler(pipeline.Build()) { InnerHandler = handler };
    }

    /// <summary>Runs a step until it succeeds, for as long as its failures are worth waiting out.</summary>
    /// <param name="step">The requests. A failed attempt may have taken effect.</param>
    /// <param name="shouldRepeat">Decides about a failure. If it returns false, the failure is thrown.</param>
    /// <param name="interval">The pause between two attempts.</param>
    /// <param name="onWaiting">Receives the message of each failure that is waited out.</param>
    /// <param name="cancellationToken">Stops waiting.</param>
    public static async Task<T> RepeatAsync<T>(
        Func<Task<T>> step,
        Func<NodeException, bool> shouldRepeat,
        TimeSpan interval,
        Action<string> onWaiting,
        CancellationToken cancellationToken)
    {
        var pipeline = new ResiliencePipelineBuilder().AddRetry(new()
        {
            MaxRetryAttempts = int.MaxValue,
            Delay = interval,
            ShouldHandle = new PredicateBuilder().Handle(shouldRepeat),
            OnRetry = retry =>
            {
                onWaiting(retry.Outcome.Exception!.Message);
                return ValueTask.CompletedTask;
            },
        });
        return await pipeline.Build().ExecuteAsync(async _ => await step(), cancellationToken);
    }

    private static bool IsLoss(Exception? failure) =>
        failure is HttpRequestException { HttpRequestError: HttpRequestError.ResponseEnded }
        || failure?.GetBaseException() is SocketException { SocketErrorCode: SocketError.ConnectionReset };
}
