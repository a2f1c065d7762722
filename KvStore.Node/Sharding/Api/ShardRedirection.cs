using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Sharding;

/// <summary>Sends an HTTP client to the shard that owns its key, as <c>MOVED</c> does a Redis client.</summary>
internal static class ShardRedirection
{
    /// <summary>Returns null if there are no shards, or if this one owns all keys of a request.</summary>
    /// <returns>307 for another shard's keys, 422 if their slots differ, or 503 if no shard serves them.</returns>
    public static ApiProblem? FindRedirection(this HttpContext context, IEnumerable<byte[]> keys)
    {
        if (context.RequestServices.GetService<ShardRouter>() is not { } router)
        {
            return null;
        }

        var slot = keys.Select(key => HashSlot.Of(key)).Aggregate(RequestSlots.Combine);
        var outcome = HttpMethods.IsGet(context.Request.Method) ? null : ApiProblem.RejectedOutcome;
        if (slot == RequestSlots.Several)
        {
            const string Detail = "The keys have different hash slots. Give them the same hash tag, as in "
                + "{user1}:name and {user1}:city, or write them one by one.";
            return ApiProblem.Unprocessable(Detail) with { Outcome = outcome };
        }

        if (router.Locate(slot, out var owner) is { } problem)
        {
            return ApiProblem.Unavailable(problem) with { Outcome = outcome };
        }

        if (owner is null)
        {
            return null;
        }

        var detail = $"Slot {slot} belongs to {owner.Name}. Send the request to {owner.Url}.";
        return new ApiProblem(StatusCodes.Status307TemporaryRedirect, detail)
        {
            Outcome = outcome,
            Location = $"{owner.Url}{RequestTarget.GetPathAndQuery(context)}",
        };
    }
}
