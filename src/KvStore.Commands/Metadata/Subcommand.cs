using KvStore.Resp;

namespace KvStore.Commands;

/// <summary>The metadata of a subcommand, which an ACL rule can name: <c>+config|get</c>.</summary>
/// <param name="Name">The name, in lower case.</param>
/// <param name="Arity">The number of arguments, including both names; negative for at least that many.</param>
/// <param name="Categories">
/// In a declaration, the categories beyond those that all subcommands of the container share. In
/// <see cref="Command.Subcommands"/>, all categories.
/// </param>
/// <param name="Usage">The line or lines that <c>HELP</c> prints; null to leave the subcommand out.</param>
public record Subcommand(string Name, int Arity, AclCategories Categories, string? Usage)
{
    /// <summary>The upper bound on the number of arguments when <see cref="Arity"/> is negative.</summary>
    public int MaxArity { get; init; } = int.MaxValue;

    /// <summary>Whether the subcommand modifies nothing although its container is a write command.</summary>
    public bool IsReadOnly { get; init; }

    /// <summary>Whether a follower can execute the subcommand, although the leader logs its effect.</summary>
    public bool RunsOnFollower { get; init; }

    /// <summary>Like <see cref="CommandFlags.NoMulti"/>, for one subcommand.</summary>
    public bool IsNoMulti { get; init; }

    /// <summary>Whether the subcommand works. Any other is declared only so that ACL rules can name it.</summary>
    public virtual bool IsImplemented => true;

    /// <summary>Creates the error for a request that names no known subcommand.</summary>
    public static CommandException Unknown(Arguments request) =>
        new($"ERR unknown subcommand '{request.GetExcerpt(1)}'. Try {request.GetString(0).ToUpperInvariant()} HELP.");

    /// <summary>Creates the error for a known subcommand with the wrong number of arguments.</summary>
    public static CommandException WrongArity(Arguments request)
    {
        var fullName = $"{request.GetString(0)}|{request.GetString(1)}".ToLowerInvariant();
        return new CommandException($"ERR wrong number of arguments for '{fullName}' command");
    }

    /// <summary>Creates the error for a request that exceeds <see cref="MaxArity"/>.</summary>
    public static CommandException TooManyArguments(Arguments request) => new(
        $"ERR unknown subcommand or wrong number of arguments for '{request.GetExcerpt(1)}'. "
        + $"Try {request.GetString(0).ToUpperInvariant()} HELP.");

    /// <summary>Returns whether the subcommand accepts that many arguments, including both names.</summary>
    public bool AcceptsArgumentCount(int count) => Arity > 0 ? count == Arity : count >= -Arity && count <= MaxArity;
}

/// <summary>The declaration of a subcommand: its metadata and its handler.</summary>
/// <typeparam name="THandler">The handler type of the container command.</typeparam>
public sealed record Subcommand<THandler> : Subcommand
    where THandler : Delegate
{
    /// <summary>Declares an implemented subcommand. See <see cref="Subcommand"/> for the parameters.</summary>
    public Subcommand(string name, int arity, AclCategories categories, string? usage, THandler handler)
        : base(name, arity, categories, usage) => Handler = handler;

    /// <summary>Declares a Redis subcommand that is not implemented, so that ACL rules can still name it.</summary>
    public Subcommand(string name, AclCategories categories)
        : base(name, Arity: -2, categories, Usage: null)
    {
    }

    /// <summary>The handler, or null if the subcommand is not implemented.</summary>
    public THandler? Handler { get; }

    /// <inheritdoc/>
    public override bool IsImplemented => Handler is not null;
}
