using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Tracking;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis.Commands.Server;

/// <summary>What <c>CLIENT</c> has for clients that keep in their own memory what they read.</summary>
internal static class TrackingCommands
{
    private const int PrefixesMax = 1_000; // Each is held against every change.

    public static Reply Track(RedisConnection connection, Arguments request)
    {
        var options = request.ParseOptions(3, "REDIRECT 1", "PREFIX 1", "BCAST", "OPTIN", "OPTOUT", "NOLOOP");
        var isOn = request.Is(2, "ON"u8);
        var tracker = connection.Tracker;
        CommandException.ThrowIf(!isOn && !request.Is(2, "OFF"u8));
        if (!isOn)
        {
            connection.StopTracking();
            return Reply.Ok;
        }

        var id = options.GetInteger("REDIRECT");
        var isBroadcast = options.Has("BCAST");
        var isOptIn = options.Has("OPTIN");
        var isOptOut = options.Has("OPTOUT");
        var redirect = id is null ? null : connection.Listener.Connections.FirstOrDefault(other => other.Id == id)
            ?? throw new CommandException("ERR The client ID you want redirect to does not exist");
        var fault = options.Has("PREFIX") && !isBroadcast ? "PREFIX option requires BCAST mode to be enabled"
            : tracker is not null && isBroadcast != tracker.Prefixes is not null ? Switching("BCAST mode on/off")
            : isBroadcast && (isOptIn || isOptOut) ? "OPTIN and OPTOUT are not compatible with BCAST"
            : isOptIn && isOptOut ? "You can't specify both OPTIN mode and OPTOUT mode"
            : (isOptIn && tracker?.IsOptOut == true) || (isOptOut && tracker?.IsOptIn == true)
                ? Switching("OPTIN/OPTOUT mode")
            : null;
        CommandException.ThrowIf(fault is not null, $"ERR {fault}");
        var prefixes = isBroadcast ? PrefixesIn(request, options, tracker?.Prefixes ?? []) : null;

        tracker = connection.Tracker ??= new TrackingClient(connection);
        (tracker.Redirect, tracker.Prefixes, tracker.IsNoLoop) = (redirect, prefixes, options.Has("NOLOOP"));
        tracker.IsOptIn = isOptIn;
        tracker.IsOptOut = isOptOut;
        tracker.NextIsKept = null;
        connection.Listener.Tracking.Add(tracker);
        return Reply.Ok;

        static string Switching(string what) =>
            $"You can't switch {what} before disabling tracking for this client, and then "
                + "re-enabling it with a different mode.";
    }

    public static Reply KeepNext(RedisConnection connection, Arguments request)
    {
        var isKept = request.Is(2, "YES"u8);
        var tracker = connection.Tracker;
        CommandException.ThrowIf(!isKept && !request.Is(2, "NO"u8));
        CommandException.ThrowIf(
            tracker is null,
            "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled");
        CommandException.ThrowIf(
            isKept ? !tracker!.IsOptIn : !tracker!.IsOptOut,
            $"ERR CLIENT CACHING {(isKept ? "YES" : "NO")} is only valid when tracking is enabled in {(isKept ? "OPTIN" : "OPTOUT")} mode.");
        tracker.NextIsKept = isKept;
        return Reply.Ok;
    }

    public static Reply Describe(TrackingClient? tracker)
    {
        (string Flag, bool Has)[] flags =
        [
            ("off", tracker is null), ("on", tracker is not null), ("bcast", tracker?.Prefixes is not null),
            ("optin", tracker?.IsOptIn == true), ("caching-yes", tracker?.NextIsKept == true),
            ("optout", tracker?.IsOptOut == true), ("caching-no", tracker?.NextIsKept == false),
            ("noloop", tracker?.IsNoLoop == true), ("broken_redirect", tracker?.IsRedirectBroken == true),
        ];
        return Reply.Map(
            "flags",
            Reply.Set([.. flags.Where(flag => flag.Has).Select(flag => (Reply)flag.Flag)]),
            "redirect",
            RedirectOf(tracker),
            "prefixes",
            (tracker?.Prefixes ?? []).Select(prefix => (Reply)prefix.Memory).ToArray());
    }

    public static Reply RedirectOf(TrackingClient? tracker) => tracker is null ? -1 : tracker.Redirect?.Id ?? 0;

    // Those that it has, and new ones. No change is told twice.
    private static List<ByteString> PrefixesIn(Arguments request, RequestOptions options, IReadOnlyList<ByteString> old)
    {
        List<ByteString> prefixes = [.. old];
        var added = options.All.Where(option => option.Word == "PREFIX").Select(option => request[option.At]).ToList();
        CommandException.ThrowIf(
            old.Count + added.Count > PrefixesMax || added.Exists(prefix => prefix.Length > Limits.MaxKeyBytes),
            $"ERR a client has at most {PrefixesMax} prefixes, each of up to {Limits.MaxKeyBytes} bytes");
        foreach (var prefix in added.Count == 0 && old.Count == 0 ? [default] : added)
        {
            var other =
                prefixes.FindIndex(other => other.Span.StartsWith(prefix.Span) || prefix.Span.StartsWith(other.Span));
            CommandException.ThrowIf(
                other >= 0, $"ERR Prefix '{Encoding.UTF8.GetString(prefix.Span)}' overlaps with an existing prefix "
                    + $"'{(other < 0 ? "" : prefixes[other].ToStringUtf8())}'. Prefixes for a single client must not overlap.");
            prefixes.Add(ByteString.CopyFrom(prefix.Span));
        }

        return prefixes;
    }
}
