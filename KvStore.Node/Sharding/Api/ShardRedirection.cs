using KvStore.Node.Configuration;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Sharding;

/// <summary>Sends an HTTP client to the shard that owns its key, as <c>MOVED</c> does a Redis client.</summary>
internal static class ShardRedirection
{
    /// <summary>Holds a request until it is known whether this shard owns the slot of its key.</summary>
    /// <exception cref="OperationCanceledException">The client has left.</exception>
    public static async ValueTask WaitForHandoverAsync(this HttpContext context, byte[] key)
    {
        if (context.RequestServices.GetService<ShardRouter>() is { IsHoldingRequests: true } router)
        {
            var stopping = context.RequestServices.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
            await router.FirstCheck.WaitAsync(context.RequestAborted);
            await router.WaitForHandoverAsync(HashSlot.Of(key)).WaitAsync(stopping).WaitAsync(context.RequestAborted)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            context.RequestAborted.ThrowIfCancellationRequested();
        }
    }

    /// <summary>Returns null if there are no shards, or if this one owns all keys of a request.</summary>
    /// <returns>307 for another shard's keys, 422 if their slots differ, or 503 if no shard serves them.</returns>
    public static ApiProblem? FindRedirection(this HttpContext context, IEnumerable<byte[]> keys)
    {
        if (context.RequestServices.GetService<ShardRouter>() is not { } router)
        {
            return null;
        }

        var slot = keys.Select(key => HashSlot.Of(key)).Aggregate(RequestSlots.Combine);
        if (slot == RequestSlots.Several)
        {
            const string Detail = "The keys have different hash slots. Give them the same hash tag, as in "
                + "{user1}:name and {user1}:city, or write them one by one.";
            return ApiProblem.Unprocessable(Detail) with { Outcome = GetOutcome(context) };
        }

        return Redirect(context, slot, router.Locate(slot, out var owner), owner);
    }

    /// <summary>Returns the redirection for a refused write if its slot has moved since it was routed.</summary>
    public static ApiProblem? FindLateRedirection(this HttpContext context, byte[] key) =>
        context.RequestServices.GetService<ShardRouter>() is { LatestMap: { } map } router
        && HashSlot.Of(key) is var slot
        && !map.Owns(slot)
            ? Redirect(context, slot, router.Locate(map.GetOwner(slot), out var owner), owner)
            : null;

    /// <summary>Adds middleware that redirects a read whose slot has moved since it was routed.</summary>
    public static void UseLateRedirection(this IApplicationBuilder app, ShardRouter router) =>
        app.Use(async (context, next) =>
        {
            try
            {
                await next(context);
            }
            catch (SlotMovedException e) when (!context.Response.HasStarted)
            {
                await Redirect(context, e.Slot, router.Locate(e.Owner, out var owner), owner)!.ExecuteAsync(context);
            }
        });

    private static string? GetOutcome(HttpContext context) =>
        HttpMethods.IsGet(context.Request.Method) ? null : ApiProblem.RejectedOutcome;

    private static ApiProblem? Redirect(HttpContext context, int slot, string? problem, ShardAddress? owner)
    {
        if (problem is not null)
        {
            return ApiProblem.Unavailable(problem) with { Outcome = GetOutcome(context) };
        }

        if (owner is null)
        {
            return null;
        }

        var detail = $"Slot {slot} belongs to {owner.Name}. Send the request to {owner.Url}.";
        return new ApiProblem(StatusCodes.Status307TemporaryRedirect, detail)
        {
            Outcome = GetOutcome(context),
            Location = $"{owner.Url}{RequestTarget.GetPathAndQuery(context)}",
        };
    }
}
