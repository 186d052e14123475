-- Adds the column value_json to the table state. The server computes it, so it is right for the rows that exist, and
-- for those that an earlier release writes. The function must therefore return for any bytes.
create or replace function SCHEMA.as_json(value bytea) returns jsonb language plpgsql immutable strict
set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
    is_utf8 constant boolean := getdatabaseencoding() = 'UTF8';
    source text;
    parsed jsonb;
begin
    source := convert_from(value, 'UTF8');
    -- jsonb refuses U+0000, and half of a surrogate pair.
    if source ~ '\\u(0000|[dD][89a-fA-F])' then
        -- From here on each backslash begins an escape.
        source := replace(source::json::text, '\\', '\u005c');
        source := replace(source, '\u0000', case when is_utf8 then '\u2400' else '?' end);
        -- Whole pairs hide behind \U, which JSON does not have. A lookbehind would take quadratic time.
        source := regexp_replace(source, '\\u([dD][89abAB]..)\\u([dD][c-fC-F])', '\\U\1\\U\2', 'g');
        source := regexp_replace(source, '\\u[dD][89a-fA-F]..', case when is_utf8 then '\\ufffd' else '?' end, 'g');
        source := replace(source, '\U', '\u');
    end if;
    -- jsonb prints a number with all its digits, and refuses a very large one. Such a number becomes a string.
    if source ~ '[0-9][eE][-+]?[0-9]{4,}\s*([],}]|$)' or octet_length(value) >= 255 and source ~ '[0-9]{255}' then
        select string_agg(case when token[1] ~ '^[-0-9]' and token[1] ~ '[eE][-+]?0*[1-9][0-9]{3}|[0-9]{255}'
            then '"' || token[1] || '"' else token[1] end, '' order by place) into source
        from regexp_matches(source::json::text, '"(?:[^"\\]|\\.)*"|[-0-9][-+.eE0-9]*|[^-"0-9]+', 'g')
            with ordinality as tokens (token, place);
    end if;
    parsed := source::jsonb;
    -- The operators of jsonb recurse, and some need more stack than its parser.
    return case when not parsed @? 'strict $.**{129}' then parsed end;
exception when data_exception or program_limit_exceeded or feature_not_supported then
    return null;
end $$;
alter table SCHEMA.state add column value_json jsonb generated always as (SCHEMA.as_json(value)) stored
