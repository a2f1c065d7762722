using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>The handlers of the <c>CLIENT</c> subcommands for client-side caching.</summary>
internal static class TrackingCommands
{
    /// <summary>Handles <c>CLIENT TRACKING</c>.</summary>
    public static Reply SetTracking(RedisConnection connection, Arguments request)
    {
        var options = request.ParseOptions(3, "REDIRECT 1", "PREFIX 1", "BCAST", "OPTIN", "OPTOUT", "NOLOOP");
        if (request.GetChoice(2, "OFF"u8, "ON"u8))
        {
            connection.StopTracking();
            return Reply.Ok;
        }

        var redirectId = options.GetInteger("REDIRECT");
        if (redirectId is not null && connection.Relay is { Reader: { } reader } relay)
        {
            // A reader that is changing its target has moved to the new one's node, where the old one is unknown.
            if (relay.IsRestoring && reader.IsRedirectKnown && redirectId != reader.RedirectId)
            {
                redirectId = reader.RedirectId;
                relay.HasReplacedRedirect = true;
            }

            CommandException.ThrowIf(
                !reader.IsRedirectKnown && !relay.IsRestoring,
                "ERR The client ID you want redirect to does not exist on the reader endpoint of this proxy. "
                + "Open both connections there; a load balancer needs session affinity for that.");
        }

        var redirect = redirectId is null ? null : FindLatestConnection(connection, redirectId.Value);
        CommandException.ThrowIf(
            redirectId is not null && redirect is null, "ERR The client ID you want redirect to does not exist");
        ValidateModes(options, connection.Tracking);
        var existingPrefixes = connection.Tracking?.Prefixes ?? PrefixSet.Empty;
        var prefixes = options.Has("BCAST") ? MergePrefixes(request, options, existingPrefixes) : null;
        connection.Relay?.HasReplacedRedirect &= connection.Relay.IsRestoring;

        connection.Tracking ??= new TrackingClient(connection.Invalidations);
        var tracking = connection.Tracking;
        tracking.Redirect = redirect?.Invalidations;
        tracking.Prefixes = prefixes;
        tracking.IsNoLoop = options.Has("NOLOOP");
        tracking.IsOptIn = options.Has("OPTIN");
        tracking.IsOptOut = options.Has("OPTOUT");
        tracking.CachesNextCommand = null;
        connection.Server.Tracking.Add(tracking);
        if (redirect is not null && FindLatestConnection(connection, redirect.Id) is { } latest)
        {
            tracking.RestoreRedirect(latest.Invalidations); // It has attached before the table knew of this redirect.
        }

        return Reply.Ok;
    }

    /// <summary>Handles <c>CLIENT CACHING</c>.</summary>
    public static Reply Caching(RedisConnection connection, Arguments request)
    {
        var isYes = request.GetChoice(2, "YES"u8, "NO"u8);
        var tracking = connection.Tracking ?? throw new CommandException(
            "ERR CLIENT CACHING can be called only when the client is in tracking mode "
            + "with OPTIN or OPTOUT mode enabled");
        CommandException.ThrowIf(
            isYes && !tracking.IsOptIn, "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.");
        CommandException.ThrowIf(
            !isYes && !tracking.IsOptOut,
            "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");
        tracking.CachesNextCommand = isYes;
        return Reply.Ok;
    }

    /// <summary>Handles <c>CLIENT TRACKINGINFO</c>.</summary>
    public static Reply GetTrackingInfo(RedisConnection connection, Arguments request)
    {
        var tracking = connection.Tracking;
        (string Name, bool IsSet)[] flags =
        [
            ("off", tracking is null),
            ("on", tracking is not null),
            ("bcast", tracking?.Prefixes is not null),
            ("optin", tracking?.IsOptIn == true),
            ("caching-yes", tracking?.CachesNextCommand == true),
            ("optout", tracking?.IsOptOut == true),
            ("caching-no", tracking?.CachesNextCommand == false),
            ("noloop", tracking?.IsNoLoop == true),
            ("broken_redirect", tracking?.IsRedirectBroken == true),
        ];
        return Reply.Map(
            "flags", Reply.Set([.. flags.Where(flag => flag.IsSet).Select(flag => (Reply)flag.Name)]),
            "redirect", connection.RedirectId,
            "prefixes", (tracking?.Prefixes?.All ?? []).Select(prefix => (Reply)prefix.Memory).ToArray());
    }

    // After a broken tunnel, a proxy's client has two connections until this node notices.
    private static RedisConnection? FindLatestConnection(RedisConnection connection, long id) =>
        connection.Server.LiveConnections
            .Where(client => client.Id == id)
            .MaxBy(client => client.Invalidations.AttemptNumber);

    private static void ValidateModes(RequestOptions options, TrackingClient? current)
    {
        const string SwitchAdvice =
            "before disabling tracking for this client, and then re-enabling it with a different mode.";
        var isBroadcast = options.Has("BCAST");
        var isOptIn = options.Has("OPTIN");
        var isOptOut = options.Has("OPTOUT");
        CommandException.ThrowIf(
            options.Has("PREFIX") && !isBroadcast, "ERR PREFIX option requires BCAST mode to be enabled");
        CommandException.ThrowIf(
            current is not null && isBroadcast != (current.Prefixes is not null),
            $"ERR You can't switch BCAST mode on/off {SwitchAdvice}");
        CommandException.ThrowIf(
            isBroadcast && (isOptIn || isOptOut), "ERR OPTIN and OPTOUT are not compatible with BCAST");
        CommandException.ThrowIf(isOptIn && isOptOut, "ERR You can't specify both OPTIN mode and OPTOUT mode");
        CommandException.ThrowIf(
            (isOptIn && current?.IsOptOut == true) || (isOptOut && current?.IsOptIn == true),
            $"ERR You can't switch OPTIN/OPTOUT mode {SwitchAdvice}");
    }

    private static PrefixSet MergePrefixes(Arguments request, RequestOptions options, PrefixSet existing)
    {
        var added = options.All
            .Where(option => option.Name == "PREFIX")
            .Select(option => ByteString.CopyFrom(request[option.ArgumentIndex].Span))
            .ToList();
        added.ForEach(prefix =>
            CommandException.ThrowIfOverLimit("ERR a prefix is too long", prefix.Length, Limits.MaxNameBytes));

        // The empty prefix matches every key.
        return existing.Add(added.Count + existing.All.Count == 0 ? [ByteString.Empty] : added);
    }
}
