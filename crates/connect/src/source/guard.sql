create function {name}.guard() returns event_trigger language plpgsql
security definer set search_path = pg_catalog, pg_temp set lock_timeout = '200ms' as $$
declare
    published oid[] := array(select prrelid from pg_publication_rel r
        join pg_publication p on p.oid = prpubid where pubname = '{name}');
    noted oid[] := array(select prrelid from pg_publication_rel r
        join pg_publication p on p.oid = prpubid where pubname = '{name}_notes');
    callers text;
    t record;
begin
    -- The statements below fire the trigger again.
    get diagnostics callers = pg_context;
    if published || noted = '{}' or callers like '%{name}.guard()%{name}.guard()%' then
        return;
    end if;
    -- An identity that the application sets itself must outlast `source remove`.
    if tg_tag = 'ALTER TABLE' and current_query() ~* 'replica[[:space:]]+identity[[:space:]]+full' then
        for t in select distinct c.oid::regclass as name from pg_event_trigger_ddl_commands()
            join pg_class c on c.oid = objid where relkind = 'r' and c.oid = any(noted)
        loop
            execute format('alter publication {name}_notes drop table only %s', t.name);
        end loop;
    end if;
    -- Only the tables that the migration has locked, so that it waits for no other.
    for t in select c.oid, c.oid::regclass as name, relreplident = 'f' as is_full,
        not (above || c.oid) && published as joins,
        exists (select from pg_index where indrelid = c.oid and indimmediate and indisvalid
            and case relreplident when 'i' then indisreplident when 'd' then indisprimary end) as has_key,
        exists (select from pg_attribute where attrelid = c.oid and attgenerated = 'v') as has_virtual
        from pg_class c, lateral (select array(select relid::oid from pg_partition_ancestors(c.oid)
            where relid <> c.oid)) as a (above)
        where relkind = 'r' and relpersistence = 'p' and ((above || c.oid) && published or above && noted)
        and c.oid = any(array(select relation from pg_locks where pid = pg_backend_pid()
            and mode in ('AccessExclusiveLock', 'ShareUpdateExclusiveLock')))
    loop
        if t.has_virtual and not t.has_key then
            if t.oid = any(published) then
                execute format('alter publication {name} drop table only %s', t.name);
            end if;
            continue;
        end if;
        if not t.has_key and not t.is_full then
            execute format('alter table %s replica identity full', t.name);
            if not exists (select from pg_publication where pubname = '{name}_notes') then
                create publication {name}_notes with (publish = '');
                execute (select format('alter publication {name}_notes owner to %s', pubowner::regrole)
                    from pg_publication where pubname = '{name}');
            end if;
            if t.oid <> all(noted) then
                execute format('alter publication {name}_notes add table only %s', t.name);
            end if;
        end if;
        if t.joins then
            execute format('alter publication {name} add table only %s', t.name);
        end if;
    end loop;
exception when others then
    -- The migration must not fail here. The source repairs the same things at its next check.
    raise log 'quorate: %', sqlerrm;
end $$;
