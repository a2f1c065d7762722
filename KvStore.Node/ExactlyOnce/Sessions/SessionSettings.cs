using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Transport;

namespace KvStore.Node.ExactlyOnce;

/// <summary>
/// What a client has configured on its connection, apart from subscriptions. A proxy restores it on the next leader by
/// sending ordinary commands, which are authorized like the client's own.
/// </summary>
internal readonly record struct SessionSettings(
    (string UserName, byte[] Password)? Credentials,
    bool IsResp3,
    int Database,
    string Name,
    string LibraryName,
    string LibraryVersion,
    SessionSettings.TrackingSettings? Tracking,
    bool IsWatching,
    bool IsNoTouch,
    bool AreRepliesDisabled)
{
    /// <summary>Returns the RESP commands that give a new connection these settings.</summary>
    public byte[] ToCommands()
    {
        var output = new ArrayBufferWriter<byte>();
        if (Credentials is var (userName, password))
        {
            output.WriteCommand("AUTH", userName, password);
        }

        // No ACL rule can deny HELLO, whereas a client that was named through it may lack CLIENT SETNAME.
        WriteIf(IsResp3 || Name.Length > 0, "HELLO", IsResp3 ? "3" : "2", "SETNAME", Name);
        WriteIf(Database != 0, "SELECT", $"{Database}");
        WriteIf(LibraryName.Length > 0, "CLIENT", "SETINFO", "LIB-NAME", LibraryName);
        WriteIf(LibraryVersion.Length > 0, "CLIENT", "SETINFO", "LIB-VER", LibraryVersion);
        WriteIf(Tracking is not null, ["CLIENT", "TRACKING", "ON", .. Tracking?.ToOptions() ?? []]);
        WriteIf(IsWatching, RelayProtocol.Name, "WATCH");
        WriteIf(IsNoTouch, "CLIENT", "NO-TOUCH", "ON");
        WriteIf(AreRepliesDisabled, "CLIENT", "REPLY", "OFF");
        return output.WrittenSpan.ToArray();

        void WriteIf(bool condition, params Reply[] command)
        {
            if (condition)
            {
                output.WriteCommand(command);
            }
        }
    }

    /// <summary>The options of <c>CLIENT TRACKING ON</c>.</summary>
    internal readonly record struct TrackingSettings(
        long? RedirectId, PrefixSet? Prefixes, bool IsOptIn, bool IsOptOut, bool IsNoLoop)
    {
        public List<Reply> ToOptions()
        {
            List<Reply> options = RedirectId is { } id ? ["REDIRECT", $"{id}"] : [];
            (string Name, bool IsSet)[] flags =
                [("BCAST", Prefixes is not null), ("OPTIN", IsOptIn), ("OPTOUT", IsOptOut), ("NOLOOP", IsNoLoop)];
            options.AddRange(flags.Where(flag => flag.IsSet).Select(flag => (Reply)flag.Name));
            options.AddRange((Prefixes?.All ?? []).SelectMany(prefix => new Reply[] { "PREFIX", prefix.Memory }));
            return options;
        }
    }
}
